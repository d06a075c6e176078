// Who may join, and who may operate. `dialog.js` describes the form of an action.

import { html } from "../vendor/preact.js";
import { Problem, get, readCondition, request, send } from "../lib/api.js";
import { count, exactDuration, short, time } from "../lib/format.js";
import { status } from "../lib/live.js";
import { hasRole, session } from "../lib/session.js";
import { createInvitationSecret, createOperatorToken, encodeFollowerToken } from "../lib/tokens.js";
import { Facts, Notice, code } from "./basics.js";
import { ExactField, KeyField, LengthField, NumberField, PublicityField, readLength, readPublicity } from "./fields.js";

const MAX_INVITATION_MS = 30 * 86_400_000;
const MAX_USES = 1_000_000;
const MAX_CLASS = 2 ** 32 - 1;
const LOCAL_ADDRESS = /^(localhost|127\.[\d.]+|0\.0\.0\.0|\[::1?\]):/;
const PRIVATE_REASON = { label: "Reason, which only operators can read" };
export const ROLE_RIGHTS = {
  auditor: "reads everything, including backups and addresses",
  operator: "also handles bans, objections, classes and invitations",
  admin: "does everything, including policies, settings, payouts and operators",
};

/** The id by which the commands name a permit. */
export const permitId = ({ digest }) => digest.replace("sha256:", "").slice(0, 12);

/** The latest ones, which the node that serves the page may not have yet. */
const readPermits = async () => (await (await request("v1/permits")).json()).permits;

export const describeTerms = (terms) =>
  [terms.class && `class ${terms.class}`, terms.owner && `owner ${short(terms.owner)}`, terms.endpoint].filter(Boolean).join(", ");

const showSecret = (secret, use) => ({
  more: html`<div class="stack secret">${code(secret)}<p>Copy it now: it is shown only once. ${use}</p></div>`,
  hasSecret: true,
});

const TermsFields = () => html`
  <${NumberField} label="Class, if policies use one" name="class" max=${MAX_CLASS} />
  <${KeyField} label="Owner key, if another key owns the points" name="owner" />
  ${
    hasRole(session.get(), "admin") &&
    html`<${ExactField} label="Approved endpoint, if any, such as mirror.example.org:443/debian" name="endpoint" />
      <${PublicityField} what="the endpoint" />`
  }`;

const readTerms = (values) => ({
  class: values.class ? Number(values.class) : undefined,
  owner: values.owner?.trim().toLowerCase() || undefined,
  endpoint: values.endpoint?.trim() || undefined,
  ...readPublicity(values),
});
const termsFacts = (terms) => ({ Class: terms.class, Owner: code(terms.owner), Endpoint: code(terms.endpoint) });

export const invite = {
  reason: PRIVATE_REASON,
  label: "Invite",
  title: "Invite nodes",
  needs: "operator",
  fields: html`
    <${NumberField} label="Number of nodes" name="uses" min=${1} max=${MAX_USES} defaultValue="1" required />
    <${LengthField} label="Valid for" amount="1" unit="days" />
    <${TermsFields} />`,
  async preview(values) {
    const [uses, validMs, terms] = [Number(values.uses), readLength(values), readTerms(values)];
    if (validMs > MAX_INVITATION_MS) throw new Problem({ detail: "An invitation is valid for at most 30 days" });
    if (terms.endpoint && uses > 1) {
      throw new Problem({ detail: "An endpoint belongs to one node", hint: "Create an invitation for each endpoint." });
    }
    const { payload } = await get("v1/directory");
    const directory = JSON.parse(atob(payload));
    const { secret, digest } = createInvitationSecret();
    return {
      effect: html`<${Facts} of=${{ Admits: count(uses, "node"), "Valid for": exactDuration(validMs), ...termsFacts(terms) }} />
        ${!status.get().data?.closed && html`<p>This network is open, so others can join without an invitation.</p>`}
        ${
          directory.supers.every(({ address }) => LOCAL_ADDRESS.test(address)) &&
          html`<${Notice} tone="warn" title="The token works only on the machine of the supers"
          hint=${"For others, set `listen.grpc` and `listen.advertise` of the supers."} />`
        }`,
      async apply(reason, key) {
        await send(
          "POST",
          "v1/permits",
          { digest, role: "follower", valid_ms: validMs, uses, ...terms, reason },
          { key },
        );
        const permits = await readPermits().catch((error) => {
          // The invitation exists, and only a repeat can show its token.
          throw new Problem({ code: "outcome_unknown", detail: error.message });
        });
        const expiresMs = permits.find((permit) => permit.digest === digest)?.expires_ms;
        if (!expiresMs)
          throw new Problem({ detail: "The invitation has expired or was revoked", hint: "Cancel and start again." });
        return {
          text: `This token admits ${count(uses, "node")} until ${time(expiresMs)}.`,
          ...showSecret(
            `pingward join ${encodeFollowerToken(directory, secret, expiresMs)}`,
            "The owner runs this command on the new node.",
          ),
        };
      },
    };
  },
};

export const revokePermit = (permit) => ({
  reason: PRIVATE_REASON,
  label: "Revoke",
  title: `Revoke the token ${permitId(permit)}`,
  needs: permit.role === "follower" ? "operator" : "admin",
  isHarmful: true,
  preview: () => ({
    effect: html`<p>No further ${permit.role} can join with it. Nodes that have joined stay.</p>`,
    async apply(reason, key) {
      await send("POST", "v1/permits/revoke", { digest: permit.digest, reason }, { key });
      return "The token is revoked.";
    },
  }),
});

function earlierDecision(status) {
  if (status?.status === "expelled") {
    return html`<${Notice} tone="warn" title="This takes back the expulsion of ${time(status.time_ms)}" quote=${status.reason} />`;
  }
  return status?.status === "admitted" && html`<${Notice} tone="warn" title="This replaces an admission with ${describeTerms(status) || "no terms"}" />`;
}

async function planAdmission(node, terms, effect) {
  const condition = await readCondition(`v1/keys?key=${node}`, ({ keys }) => keys[0]);
  return {
    effect: html`${earlierDecision(condition.shown)}<${Facts} of=${{ Key: code(node), ...termsFacts(terms) }} /><p>${effect}</p>`,
    async apply(reason, key) {
      const { changed } = await send("POST", `v1/keys/${node}/admit`, { ...terms, reason }, { key, condition });
      return `The key ${short(node)} ${changed ? "is admitted" : "was already admitted"}.`;
    },
  };
}

export const admit = {
  label: "Admit a key",
  title: "Admit a key",
  needs: "operator",
  fields: html`<${KeyField} label="The node's key, which its own page shows" name="key" required /><${TermsFields} />`,
  preview: (values) =>
    planAdmission(values.key.trim().toLowerCase(), readTerms(values), "A node with this key can join without a token."),
};

export const readmit = (node) => ({
  label: "Admit again",
  title: `Take back the expulsion of ${short(node)}`,
  needs: "admin",
  preview: () => planAdmission(node, {}, "The node can return."),
});

export const addOperator = {
  reason: PRIVATE_REASON,
  label: "Add",
  title: "Add an operator",
  needs: "admin",
  fields: html`
    <${ExactField} label="Name: up to 32 characters of a-z, 0-9 and -" name="name" pattern="[a-z0-9\\-]{1,32}" required />
    <label>Role<select name="role">${Object.keys(ROLE_RIGHTS).map((role) => html`<option>${role}</option>`)}</select></label>
    <${LengthField} label="Valid for; leave it empty for a token that does not expire" unit="days" isOptional />`,
  preview(values) {
    const [{ name, role }, validMs] = [values, readLength(values)];
    // A renewal ends this session, which could close the dialog before the new token is saved.
    if (name === session.get().name) {
      throw new Problem({ detail: "This is your own name", hint: "Renew your token with `pingward operators add`." });
    }

    const { token, digest } = createOperatorToken();
    const ownEndMs = session.get().expires_ms;
    const facts = {
      Name: name,
      Role: `${role}: ${ROLE_RIGHTS[role]}`,
      Valid: validMs ? `for ${exactDuration(validMs)}` : "until it is revoked",
      "Ends at the latest": ownEndMs ? `${time(ownEndMs)}, with your own token` : null,
    };
    return {
      effect: html`<${Facts} of=${facts} />`,
      async apply(reason, key) {
        const added = await send("POST", "v1/operators", { name, role, digest, valid_ms: validMs, reason }, { key });
        const until = added.expires_ms ? time(added.expires_ms) : "it is revoked";
        return { text: `${name} can sign in with this token until ${until}.`, ...showSecret(token, "It is valid on all supers.") };
      },
    };
  },
};

/** The names of the operators and of the join tokens that end with an operator's token. */
async function findDependents(name, operators) {
  const ending = new Set([name]);
  // The loop also visits the names that it adds.
  for (const creator of ending) operators.filter((one) => one.creator === creator).forEach((one) => ending.add(one.name));

  const permits = (await readPermits()).filter(({ creator }) => ending.has(creator));
  return {
    addedMs: operators.find((one) => one.name === name)?.added_ms,
    names: [...ending].slice(1),
    permits: permits.map((permit) => `${permitId(permit)} for a ${permit.role}`),
  };
}

export const revokeOperator = ({ name }) => ({
  reason: PRIVATE_REASON,
  label: "Revoke",
  title: `Revoke the token of ${name}`,
  needs: "admin",
  isHarmful: true,
  async preview() {
    const condition = await readCondition("v1/operators", ({ operators }) => findDependents(name, operators));
    const { addedMs, names, permits } = condition.shown;
    if (!addedMs) throw new Problem({ detail: `The token of ${name} is revoked already` });

    const dependents = html`<${Facts} of=${{ "Operators that end with it": names.join(", ") || null, "Join tokens that end with it": permits.join(", ") || null }} />`;
    return {
      effect: html`<p>The token stops working on all supers. Earlier changes stay, with the name ${name}.</p>
        ${dependents}
        ${[name, ...names].includes(session.get().name) && html`<${Notice} tone="warn" title="Your own token ends, so you will be signed out" />`}`,
      async apply(reason, key) {
        await send("DELETE", `v1/operators/${name}`, { reason }, { key, condition });
        return { text: `The token of ${name} is revoked.`, more: dependents };
      },
    };
  },
});
