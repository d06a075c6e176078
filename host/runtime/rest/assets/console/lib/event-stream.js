// Reads server-sent events from a response. `EventSource` cannot send a token in a header.

/** Yields `{ kind, data }` for each event with data, which is JSON. */
export async function* readEvents(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let [unfinished, kind, data] = ["", "", []];
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (unfinished + chunk.value).split(/\r?\n/);
    unfinished = lines.pop();
    for (const line of lines) {
      if (line.startsWith("event:")) kind = line.slice("event:".length).trim();
      if (line.startsWith("data:")) data.push(line.slice("data:".length));
      if (line !== "") continue;
      if (data.length > 0) yield { kind, data: JSON.parse(data.join("\n")) };
      [kind, data] = ["", []];
    }
  }
}
