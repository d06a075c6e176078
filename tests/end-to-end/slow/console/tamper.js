// Changes each value that a record's proof covers, and returns the changes that the console does not detect.
async (digest) => {
  const { checkProof } = await import("./console/lib/proof.js");
  const read = async (path) => (await fetch(path)).json();
  const [record, keys] = [await read(`v1/records/${digest}`), await read("v1/validators/keys")];
  const isAccepted = () => checkProof(record, keys, digest).every(({ result }) => result !== "failed");
  const missed = [];
  function tryValue(object, name, value) {
    const original = object[name];
    object[name] = value;
    if (isAccepted()) missed.push(name);
    object[name] = original;
  }
  function changeEach(object) {
    for (const [name, value] of Object.entries(object)) {
      if (typeof value === "object") changeEach(value);
      else if (typeof value === "number") tryValue(object, name, value + 1);
      else tryValue(object, name, value.slice(0, 9) + (value[9] === "0" ? "1" : "0") + value.slice(10));
    }
  }
  changeEach(record);
  const [first, second] = record.certificate.signatures;
  tryValue(record.certificate, "signatures", [first, second]);
  tryValue(record.certificate, "signatures", [first, second, first]);
  tryValue(record.certificate, "times", record.certificate.times.slice(0, 2));
  tryValue(keys.validators.sets.at(-1), "keys", [first.validator, second.validator, record.author]);
  tryValue(keys.validators.sets.at(-1), "withdrawn_ms", 1);

  // The set has ended. Its tenure covers the record, except for one span.
  const all = { first: 0, last: Number.MAX_SAFE_INTEGER };
  const tenure = { records: all, batches: all, times_ms: all };
  keys.validators.tenures = [{ sets: all, tenure }];
  if (!isAccepted()) missed.push("a tenure that covers the record");
  for (const span of Object.keys(tenure)) tryValue(tenure, span, { first: 0, last: 0 });

  // A restore has ended the record's incarnation.
  const end = { time_ms: record.ordered_ms };
  keys.validators.earlier = [{ cluster: keys.cluster, sets: keys.validators.sets, end }];
  keys.cluster = "restored";
  if (!isAccepted()) missed.push("an end at the time of the record");
  tryValue(end, "time_ms", record.ordered_ms - 1);
  return missed;
}
