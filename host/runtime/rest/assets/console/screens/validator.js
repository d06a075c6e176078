// A validator's own screen: whether it signs, and what.

import { html } from "../vendor/preact.js";
import { compareTexts, duration, nodeName, number, short } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Card, Facts, Notice, Page, Stat, code } from "../parts/basics.js";
import { RecordList, storageNotice, storedStat } from "../parts/record-list.js";

function Membership({ status, set }) {
  if (set && !set.some(({ node }) => node === status.node)) {
    return html`<${Notice} tone="warn" title="This validator is not in the set, so it signs nothing"
      hint=${`An operator of the supers adds it with \`pingward validators add ${status.node}@HOST:PORT\`.`} />`;
  }
  if (status.connected_to.length === 0) {
    return html`<${Notice} tone="bad" title="This validator is not connected to a super" quote=${status.refused}
      hint=${"Check the network, and `cluster.supers` in its config."} />`;
  }
  return set && html`<${Notice} tone="good" title="This validator is in the set and connected"
    hint=${"This page does not show whether the other validators are up. `pingward validators list` on a super does."} />`;
}

export default function Validator({ status }) {
  const validators = useResource("v1/validators/keys").data?.validators;
  const isOwn = ({ validator }) => validator === status.node;
  const columns = {
    Policy: ({ certificate }) => code(short(certificate.policy)),
    "Its signature": ({ certificate }) => (certificate.signatures.some(isOwn) ? "in the certificate" : "not included"),
  };
  const facts = {
    "Connected to": status.connected_to.join(", ") || "no super",
    Cluster: code(status.cluster),
    Validators: validators?.set.map(nodeName).sort(compareTexts).join(", "),
    Version: status.version,
    "Running for": duration(status.uptime_ms),
  };
  return html`<${Page} title=${nodeName(status)} about=${code(status.node)}>
    <${Membership} status=${status} set=${validators?.set} />
    ${storageNotice(status)}
    <div class="stats">
      <${Stat} label="Signatures needed" value=${number(validators?.quorum)}
        note="set of ${number(validators?.set.length)}, version ${number(validators?.version)}" />
      <${Stat} label="Supers connected" value=${status.connected_to.length} />
      <${Stat} label="Latest sequence" value=${number(status.last_sequence)} />
      ${storedStat(status)}
    </div>
    <${Card} title="What it signs">
      <p class="muted">A certificate needs only a quorum, so it can lack the signature of a working validator.</p>
      <${RecordList} moreColumns=${columns} />
    <//>
    <${Card} title="Details"><${Facts} of=${facts} /><//>
  <//>`;
}
