// One record, with the check of its proof.

import { html, useMemo, useState } from "../vendor/preact.js";
import { bytes, short, time } from "../lib/format.js";
import { checkProof, fromBase64, parseKeys } from "../lib/proof.js";
import { useResource } from "../lib/resource.js";
import { Card, Facts, Failure, Loaded, Notice, Page, badge, code, empty, withCode } from "../parts/basics.js";
import { Download } from "../parts/download.js";
import { signerList } from "../parts/record-list.js";
import { Table } from "../parts/table.js";

const MAX_KEYS_BYTES = 4 << 20;
/** Validators store a record a moment after its seal. */
const CONTENT_WAIT_MS = 10_000;
const CHECK_COLUMNS = {
  Check: (check) => check.name,
  Result: (check) => badge(check.result),
  Detail: (check) => check.text,
};

/** `badFile` is the name of a chosen file that has no keys. */
function Verdict({ checks, record, badFile }) {
  const has = (wanted) => checks.some(({ result }) => result === wanted);
  if (has("failed")) {
    const { text } = checks.find(({ result }) => result === "failed");
    return html`<${Notice} tone="bad" title="The proof is invalid" quote=${text} hint="Do not trust this record." />`;
  }
  if (badFile) {
    return html`<${Failure} error=${{ message: `${badFile} has no keys of validators`, hint: "Choose a file from `pingward validators keys`." }} />`;
  }
  if (has("not confirmed")) {
    return html`<${Notice} tone="warn" title="Get newer keys"
      hint=${"These keys do not know the signers. Do not trust this record until a new file from `pingward validators keys` confirms it."} />`;
  }
  const author =
    record.body == null
      ? "Without the content, nothing proves its author."
      : `Its author is \`${record.author}\`. Compare that key with the one that you expect, because others can submit records too.`;
  return has("not checked")
    ? html`<${Notice} tone="warn" title="The proof is only partly checked" hint="No check failed, but this node lacks the data for some." />`
    : html`<${Notice} tone="good" title="The proof is valid" hint="A quorum of the validators ${record.state} this record. ${author}" />`;
}

function Proof({ record, wanted }) {
  const served = useResource("v1/validators/keys", { gapMs: 30_000 });
  const [own, setOwn] = useState(null);
  const directory = own ? own.directory : served.data;
  const isReady = Boolean(directory || own || served.error);
  const checks = useMemo(
    () => (isReady ? checkProof(record, directory, wanted) : undefined),
    [record, directory, isReady],
  );
  async function chooseKeys({ target }) {
    const [file] = target.files;
    setOwn(file && { name: file.name, directory: parseKeys(await file.slice(0, MAX_KEYS_BYTES).text()) });
  }
  const badFile = own && !directory && own.name;
  const trusted = own
    ? "this page's code, and your file for the validators' keys"
    : "this page's code and the validators' keys";
  return html`<${Card} title="Proof">
    <${Loaded} from=${{ data: checks }}>
      ${() => html`<${Verdict} checks=${checks} record=${record} badFile=${badFile} /><${Table} rows=${checks} columns=${CHECK_COLUMNS} stacks />`}
    <//>
    <${Facts} of=${{ "Signed by": signerList(record.certificate.signatures, directory) }} />
    <h3>What this check trusts</h3>
    <p>
      ${`It runs in your browser, but trusts this node for ${trusted}. `}
      ${!isSecureContext && "Without TLS, it also trusts the network in between. "}
      ${withCode("For an independent check, download the record and run `pingward verify record.json --author KEY --keys keys.json`.")}
    </p>
    <label>
      <span>${withCode("Use your own keys, from `pingward validators keys`")}</span>
      <input type="file" accept=".json" onChange=${chooseKeys} />
    </label>
    <${Failure} error=${!own && served.error} />
  <//>`;
}

function Body({ base64 }) {
  try {
    const body = fromBase64(base64);
    const text = new TextDecoder("utf-8", { fatal: true }).decode(body);
    return html`<${Card} title="Body, ${bytes(body.length)}">${text ? html`<pre>${text}</pre>` : empty("The body is empty.")}<//>`;
  } catch {
    return html`<${Card} title="Body, in base64"><pre>${base64}</pre><//>`;
  }
}

const factsOf = ({ certificate, ...record }) => ({
  State: html`${badge(record.state)} ${certificate?.reason}`,
  Digest: code(record.digest),
  Author: code(record.author),
  Sequence: record.sequence,
  Batch: certificate?.batch ?? record.batch,
  Ordered: `${time(record.ordered_ms)}${certificate?.times ? "" : " (not part of the proof)"}`,
  "Signing policy": code(certificate?.policy),
  Header: code(record.header),
});

function explainAbsence(error, role) {
  if (error.code === "record_deleted") {
    const hint = "The validators have deleted it by their limits, or an admin has accepted its loss or withdrawn its validators. Check the digest, or look for it in an export.";
    return { message: "The cluster does not keep this record", hint };
  }
  if (role === "super" && error.code?.startsWith("unknown_record")) {
    const hint = "Supers forget a record when it expires. Check the digest, or look it up on a follower or validator.";
    return { message: "This super does not have the record", hint };
  }
  return error;
}

export default function Record({ item, status }) {
  const path = `v1/records/${item}`;
  const openedMs = useMemo(() => performance.now(), []);
  const isFinal = (record) => record.certificate && (record.body != null || performance.now() - openedMs > CONTENT_WAIT_MS);
  const resource = useResource(path, { gapMs: (record) => (isFinal(record) ? Infinity : 1_000) });
  const error = resource.error && explainAbsence(resource.error, status.role);
  const download = resource.data && html`<${Download} path=${path} name="record.json">Download as JSON<//>`;
  return html`<${Page} title="Record ${short(item)}" actions=${download}>
    <${Loaded} from=${{ ...resource, error }}>
      ${(record) => html`
        ${
          record.certificate
            ? html`<${Proof} record=${record} wanted=${item} />`
            : html`<${Notice} tone="warn" title="This record has no proof yet" quote=${record.unsealed_reason} />`
        }
        <${Card} title="Details"><${Facts} of=${factsOf(record)} /><//>
        ${record.body != null && html`<${Body} base64=${record.body} />`}`}
    <//>
  <//>`;
}
