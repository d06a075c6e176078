//! Generates `openapi.json`, which nodes serve as it is checked in.
//!
//! Each route declares its own parameters, bodies and responses. [`complete_description`] adds what all routes have in
//! common, and changes what generators of clients misread. The result is valid OpenAPI 3.1.

mod events;

use std::collections::BTreeMap;

use api::header::Header;
use api::payload::{
    All, ApprovalPayload, ApproversPayload, ChangeApprovalPayload, ClaimAmount, ClaimPayload, KeyReplacementPayload,
    MaintenanceEndPayload, MaintenancePayload, ObjectionPayload, OwnerPayload, PayoutAddressPayload, RetirementPayload,
    TransferPayload,
};
use api::problem;
use api::problem::ProblemView;
use rest::idempotency;
use rest::input::ReadLevel;
use utoipa::openapi::path::Operation;
use utoipa::openapi::schema::{AdditionalProperties, AnyOfBuilder, ArrayItems, SchemaType};
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{
    Content, KnownFormat, Object, ObjectBuilder, OpenApi, Ref, RefOr, Response, ResponseBuilder, Schema, SchemaFormat,
    Server, Type,
};
use utoipa::{OpenApi as _, PartialSchema as _};

use events::EventData;

#[derive(utoipa::OpenApi)]
#[openapi(
    info(
        title = "pingward",
        description = "A network of nodes that other people operate: which nodes are online, paid or banned, and which \
                       policy decided it. Times are whole ms since 1970. Unknown values are null, never 0. Programs \
                       name nodes by their keys; people may also use the first 8 digits, or a unique name. Errors follow \
                       RFC 9457; GET /v1/problems lists their codes. `x-right` of an operation says who may call it: \
                       `public` is anybody; `read` is anybody, or any operator if `rest.public` is false; `auditor`, \
                       `operator` and `admin` are that role and those after it. With `x-key-token`, the token that a node's or \
                       owner's key has signed reads about its own nodes.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    components(schemas(
        ClaimPayload,
        ClaimAmount,
        All,
        TransferPayload,
        MaintenancePayload,
        MaintenanceEndPayload,
        ObjectionPayload,
        RetirementPayload,
        OwnerPayload,
        KeyReplacementPayload,
        PayoutAddressPayload,
        ApprovalPayload,
        ChangeApprovalPayload,
        ApproversPayload,
        Header,
        EventData,
        ReadLevel,
        ProblemView
    ))
)]
struct ApiInfo;

/// The component schemas of the description, by name.
type Schemas = BTreeMap<String, RefOr<Schema>>;

/// Hex digits of a public key, or of a SHA-256 without its prefix.
const KEY: &str = "^[0-9a-fA-F]{64}$";
const DIGEST: &str = "^sha256:[0-9a-fA-F]{64}$";
/// A digest in a path, where the prefix is optional.
const PATH_DIGEST: &str = "^(sha256:)?[0-9a-fA-F]{64}$";
const ACCOUNT: &str = "^(treasury|[0-9a-fA-F]{64})$";
/// The id of a cluster and the genesis of its incarnation.
const CLUSTER: &str = "^[a-z0-9-]{1,32}#[0-9a-fA-F]{32}$";

/// Formats the description as JSON.
pub fn openapi_text(api: &OpenApi) -> String {
    // utoipa keeps extensions in hash maps, whose order differs from run to run. A `Value` sorts all keys.
    format!("{:#}\n", serde_json::json!(api))
}

/// The description of the routes of all roles.
pub fn openapi() -> OpenApi {
    let mut api = ApiInfo::openapi();
    // Every node serves the description, so its routes are where it was loaded from.
    api.servers = Some(vec![Server::new("/")]);
    // The operations that always need a token say so themselves.
    api.security = Some(vec![SecurityRequirement::default(), SecurityRequirement::new("token", [""; 0])]);
    api.merge(rest::describe(&rest::routes()));
    api.merge(served_by("followers and validators", rest::describe(&records::routes::routes())));
    api.merge(served_by("supers", rest::describe(&routes::routes())));
    complete_description(api)
}

/// Names the roles in each operation, because every node serves the description of all routes.
fn served_by(roles: &str, mut api: OpenApi) -> OpenApi {
    let sentence = format!("Only {roles} serve this route.");

    for item in api.paths.paths.values_mut() {
        for operation in [&mut item.get, &mut item.put, &mut item.post, &mut item.delete].into_iter().flatten() {
            operation.description = Some(match &operation.description {
                Some(text) => format!("{text}\n\n{sentence}"),
                None => sentence.clone(),
            });
        }
    }
    api
}

/// Completes the description that the routes declare.
fn complete_description(mut api: OpenApi) -> OpenApi {
    let components = api.components.get_or_insert_default();
    let source = "A token from `pingward operators add`, or the content of data_dir/admin.token";
    let token = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).description(Some(source)).build();
    components.add_security_scheme("token", SecurityScheme::Http(token));
    components.schemas.insert("Problem".into(), ProblemView::schema());
    merge_flattened_structs(&mut components.schemas);
    for (name, schema) in &mut components.schemas {
        complete_schema(Place::Field(name), "", schema);
    }
    for item in api.paths.paths.values_mut() {
        [&mut item.put, &mut item.post, &mut item.delete].into_iter().flatten().for_each(idempotency::describe);
        let operations = [&mut item.get, &mut item.put, &mut item.post, &mut item.delete];
        for operation in operations.into_iter().flatten() {
            complete_operation(operation, &components.schemas);
        }
    }
    api
}

/// Replaces each `allOf`, which describes a struct with flattened fields, with one object.
///
/// A flattened `Option` is described as "an object or null", which no complete response can match. In the merged object,
/// its fields are optional instead.
fn merge_flattened_structs(schemas: &mut Schemas) {
    let declared: &Schemas = schemas;
    let merged = declared.iter().filter_map(|(name, schema)| {
        let RefOr::T(Schema::AllOf(all_of)) = schema else { return None };
        let mut object = ObjectBuilder::new().description(all_of.description.clone()).build();
        all_of.items.iter().for_each(|part| merge_part(&mut object, part, false, declared));
        Some((name.clone(), RefOr::T(Schema::Object(object))))
    });
    let merged: Vec<_> = merged.collect();
    schemas.extend(merged);
}

fn merge_part(merged: &mut Object, part: &RefOr<Schema>, is_optional: bool, schemas: &Schemas) {
    match part {
        RefOr::Ref(reference) => {
            if let Some(part) = schemas.get(component_name(reference)) {
                merge_part(merged, part, is_optional, schemas);
            }
        }
        RefOr::T(Schema::AllOf(all_of)) => {
            all_of.items.iter().for_each(|part| merge_part(merged, part, is_optional, schemas));
        }
        RefOr::T(Schema::OneOf(one_of)) => {
            one_of.items.iter().for_each(|part| merge_part(merged, part, true, schemas));
        }
        RefOr::T(Schema::Object(object)) => merge_fields(merged, object, is_optional),
        RefOr::T(_) => {}
    }
}

fn merge_fields(merged: &mut Object, part: &Object, is_optional: bool) {
    for (name, schema) in &part.properties {
        let schema = match merged.properties.remove(name) {
            // Two parts that never occur together can have different fields of the same name.
            Some(other) if other != *schema => AnyOfBuilder::new().item(other).item(schema.clone()).into(),
            Some(_) | None => schema.clone(),
        };
        merged.properties.insert(name.clone(), schema);
    }
    if !is_optional {
        merged.required.extend(part.required.iter().cloned());
    }
    if is_map(part) {
        merged.additional_properties = Some(Box::new(AdditionalProperties::FreeForm(true)));
    }
}

/// Whether the object can have any fields. Generators read an object without fields as an empty one, unless
/// `additionalProperties` is set.
fn is_map(object: &Object) -> bool {
    object.schema_type == SchemaType::Type(Type::Object)
        && object.properties.is_empty()
        && object.additional_properties.is_none()
}

/// The name of the component schema that a reference points to.
fn component_name(reference: &Ref) -> &str {
    reference.ref_location.rsplit('/').next().unwrap_or_default()
}

/// Where a schema is used.
#[derive(Clone, Copy)]
enum Place<'a> {
    /// In a field of the component schema with this name.
    Field(&'a str),
    /// In a parameter or body that a route describes itself.
    Route,
}

/// Completes the schema of the field or parameter `name`, with its fields and items.
fn complete_schema(place: Place<'_>, name: &str, schema: &mut RefOr<Schema>) {
    let RefOr::T(schema) = schema else { return };
    match schema {
        Schema::Object(object) => complete_object(place, name, object),
        Schema::Array(array) => {
            if let ArrayItems::RefOrSchema(items) = &mut array.items {
                complete_schema(place, name, items);
            }
        }
        Schema::OneOf(one_of) => one_of.items.iter_mut().for_each(|item| complete_schema(place, name, item)),
        Schema::AllOf(all_of) => all_of.items.iter_mut().for_each(|item| complete_schema(place, name, item)),
        Schema::AnyOf(any_of) => any_of.items.iter_mut().for_each(|item| complete_schema(place, name, item)),
        _ => {}
    }
}

fn complete_object(place: Place<'_>, name: &str, object: &mut Object) {
    for (name, field) in &mut object.properties {
        complete_schema(place, name, field);
    }
    if is_map(object) {
        object.additional_properties = Some(Box::new(AdditionalProperties::FreeForm(true)));
    }
    let is_text = match &object.schema_type {
        SchemaType::Type(only) => *only == Type::String,
        SchemaType::Array(types) => types.contains(&Type::String),
        SchemaType::AnyValue => false,
    };
    if is_text && object.pattern.is_none() && object.format.is_none() && object.enum_values.is_none() {
        object.pattern = pattern(place, name).map(str::to_owned);
    }
    // Unsigned numbers of 32 bits are declared as `int32`, which is too small for them.
    let is_int32 = object.format == Some(SchemaFormat::KnownFormat(KnownFormat::Int32));
    if is_int32 && object.maximum.is_none() {
        object.format = Some(SchemaFormat::KnownFormat(KnownFormat::Int64));
    }
}

/// The pattern of a text with this name; `None` for free text. The API uses these names for nothing else.
///
/// Requests may also contain keys and digests as people copy them, such as shortened ones. Programs send complete ones.
fn pattern(place: Place<'_>, name: &str) -> Option<&'static str> {
    let pattern = match (place, name) {
        (Place::Route, "node" | "author" | "owner") => KEY,
        (Place::Route, "digest") => PATH_DIGEST,
        (Place::Route, "key") | (Place::Field("AccountView"), "key") => ACCOUNT,
        (Place::Route, _) => return None,
        (Place::Field("ServiceView" | "PoolEntryView"), "path") | (Place::Field("ChangeView"), "author") => {
            return None;
        }
        (Place::Field("Digests"), "check") | (Place::Field("From"), "cancelled") => DIGEST,
        (Place::Field("ActivateAllBody"), "digests") => DIGEST,
        (Place::Field("ClaimPayload" | "TransferPayload"), "to") => KEY,
        (Place::Field(_), "node" | "nodes" | "author" | "keyid" | "leader" | "validator" | "collector" | "seed") => KEY,
        (
            Place::Field(_),
            "digest" | "component" | "config_digest" | "policy" | "decided_by" | "reward" | "ban" | "input" | "claim"
            | "transfer" | "root" | "path" | "settlement" | "preview_digest" | "component_digest",
        ) => DIGEST,
        (Place::Field(_), "owner" | "new_key" | "next_key" | "former_key" | "successor" | "super") => KEY,
        (Place::Field("KeyView" | "FormerKey" | "ApproverKey" | "ApproverView" | "Identity"), "key") => KEY,
        (Place::Field("SetConflict"), "known" | "saved") => KEY,
        (Place::Field("SetEntry"), "keys") | (Place::Field("PermitView"), "used_by") => KEY,
        (Place::Field(_), "cluster" | "ancestors") => CLUSTER,
        (Place::Field(_), _) => return None,
    };
    Some(pattern)
}

fn complete_operation(operation: &mut Operation, schemas: &Schemas) {
    for parameter in operation.parameters.iter_mut().flatten() {
        if let RefOr::T(parameter) = parameter
            && let Some(schema) = &mut parameter.schema
        {
            complete_schema(Place::Route, &parameter.name, schema);
        }
    }
    if let Some(RefOr::T(body)) = &mut operation.request_body {
        body.content.iter_mut().for_each(|(media_type, content)| complete_content(media_type, content));
    }
    let responses = &mut operation.responses.responses;
    let problem = ResponseBuilder::new().description("Error with its cause and a hint to fix it").build();
    responses.insert("default".into(), RefOr::T(problem));
    for (status, response) in responses {
        if let RefOr::T(response) = response {
            complete_response(status, response, schemas);
        }
    }
}

fn complete_response(status: &str, response: &mut Response, schemas: &Schemas) {
    let is_error = !status.starts_with(['2', '3']);
    if is_error && response.content.is_empty() {
        let problem = Content::new(Some(RefOr::Ref(Ref::from_schema_name("Problem"))));
        response.content.insert(problem::CONTENT_TYPE.into(), RefOr::T(problem));
    }
    response.content.iter_mut().for_each(|(media_type, content)| complete_content(media_type, content));
    if response.description.is_empty() {
        let description = response.content.values().find_map(|content| content_description(content, schemas));
        response.description = description.unwrap_or("The requested data.").to_owned();
    }
}

fn complete_content(media_type: &str, content: &mut RefOr<Content>) {
    let RefOr::T(content) = content else { return };
    if media_type == "application/octet-stream" {
        // The routes declare bytes as `Vec<u8>`, which would be a JSON array of numbers.
        let binary = SchemaFormat::KnownFormat(KnownFormat::Binary);
        content.schema = Some(ObjectBuilder::new().schema_type(Type::String).format(Some(binary)).into());
    } else if let Some(schema) = &mut content.schema {
        complete_schema(Place::Route, "", schema);
    }
}

/// The description of the component schema of a body.
fn content_description<'a>(content: &RefOr<Content>, schemas: &'a Schemas) -> Option<&'a str> {
    let RefOr::T(content) = content else { return None };
    let Some(RefOr::Ref(reference)) = &content.schema else { return None };
    let RefOr::T(Schema::Object(object)) = schemas.get(component_name(reference))? else { return None };
    object.description.as_deref()
}
