// Walks through the changing dialogs. Each confirmation is held back, as on a slow line, and a rival acts meanwhile.
// Returns the steps, which must run in their order.
({ rivalToken, deputyToken, strangerKey }) => {
  const plainFetch = window.fetch.bind(window);
  const REASON = "typed once";
  /** Sends the change that is held back. */
  let release;
  let isSlow = false;
  window.fetch = (url, options) => {
    if (!isSlow || !options.method) return plainFetch(url, options);
    isSlow = false;
    return new Promise((resolve) => (release = resolve)).then(() => plainFetch(url, options));
  };

  async function until(what, ask) {
    for (const end = performance.now() + 150_000; performance.now() < end; await new Promise(requestAnimationFrame)) {
      const answer = await ask();
      if (answer) return answer;
    }
    throw new Error(`no ${what} in: ${(document.querySelector("dialog") ?? document.body).innerText}`);
  }
  const find = (selector, text = "") =>
    until(`${selector} with "${text}"`, () =>
      [...document.querySelectorAll(selector)].find((one) => one.checkVisibility() && one.textContent.includes(text)),
    );
  const click = async (selector, text) => (await find(selector, text)).click();
  async function type(name, value) {
    const field = await find(`dialog [name="${name}"]`);
    field.value = value;
    for (const kind of ["input", "change"]) field.dispatchEvent(new Event(kind));
    return field;
  }
  function ensure(condition, failure) {
    if (!condition) throw new Error(failure);
  }

  async function ask(method, path, body, token = rivalToken) {
    const headers = { "pingward-token": token, "content-type": "application/json" };
    const response = await plainFetch(path, { method, headers, body: body && JSON.stringify({ reason: "by the rival", ...body }) });
    ensure(response.ok, `${path}: ${await response.clone().text()}`);
    return response.json();
  }
  const digestOf = (digit) => `sha256:${digit.repeat(64)}`;
  const addOperator = (name, digit) => ask("POST", "v1/operators", { name, role: "auditor", digest: digestOf(digit) }, deputyToken);

  async function open(screen, button) {
    location.hash = `#/${screen}`;
    await until("new screen", async () => (await import("./console/lib/router.js")).route.get().path === screen.split(/[/?]/)[0]);
    if (screen.startsWith("nodes/")) (await find(".fold > summary", "Service")).parentNode.open = true;
    await (button.startsWith("[") ? click(button) : click("main button", `${button}…`));
  }

  /** Shows the button of an action that only a fault of the cluster would offer. */
  async function openDirectly(file, choose) {
    const modules = ["vendor/preact.js", "parts/dialog.js", `parts/${file}.js`].map((path) => import(`./console/${path}`));
    const [{ render }, { actionButton }, actions] = await Promise.all(modules);
    const box = document.createElement("div");
    render(actionButton(choose(actions)), box);
    box.firstChild.click();
    render(null, box);
  }

  const asksBeforeReload = () => !dispatchEvent(new Event("beforeunload", { cancelable: true }));

  /** Closes the dialog, as Escape does in a browser that ignores `closedby`. */
  async function escape() {
    const dialog = await find("dialog");
    const closed = new Promise((resolve) => dialog.addEventListener("close", resolve, { once: true }));
    dialog.close();
    await closed;
  }

  /** Confirms, and tries all ways to leave the dialog while the request is held back. */
  async function confirmSlowly(meanwhile) {
    const form = (await find(".preview")).closest("form");
    if (form.elements.despite) form.elements.despite.checked = true;
    [isSlow, release] = [true, null];
    form.requestSubmit();
    await until("request", () => release);

    await find("dialog button:disabled", "Cancel");
    await escape();
    await find("dialog[open] button", "Working…");

    await meanwhile?.();
    release();
  }

  /** With a `rival`, the first confirmation must be refused, and the next preview must show `replaced`. */
  async function change({ fields, preview, rival, replaced, result }) {
    if (fields) {
      for (const [name, value] of Object.entries(fields)) await type(name, value);
      await click("dialog button", "Preview");
    }
    if ((await find(".preview", preview)).closest("form").elements.reason) await type("reason", REASON);

    if (rival) {
      await confirmSlowly(rival);
      await find("dialog [role=alert]", "The cluster changed after this preview");
      const stale = await find(".preview");
      await click("dialog button", "Preview again");
      await until("new preview", () => !stale.isConnected);
      await find(".preview", replaced);
      ensure((await find("[name=reason]")).value === REASON, "the reason is lost");
    }

    await confirmSlowly();
    await find("dialog .stack:has(> .actions > .primary)", result);
    if (document.querySelector("dialog .secret")) {
      await escape();
      await find("dialog[open][closedby=none] .secret");
      ensure(asksBeforeReload(), "a reload loses the secret");
    }
    await click("dialog button", "Done");
    await until("end of the dialog", () => !document.querySelector("dialog"));
    ensure(!asksBeforeReload(), "a reload asks without a dialog");
  }

  const readRewardSlot = async () => (await ask("GET", "v1/policies")).slots.reward;
  const waitForPoints = (points) => until("switch", async () => (await readRewardSlot()).active.config.points_per_round === points);
  async function findCandidate(points) {
    const isReady = ({ config, replicas }) => config.points_per_round === points && replicas.every(({ state }) => state === "ready");
    return (await until("candidate", async () => (await readRewardSlot()).staged.find(isReady))).digest;
  }

  return {
    async page() {
      await open("", "Edit this page");
      const rival = () => ask("PUT", "v1/page", { notice: "Fire drill" });
      await change({ fields: { notice: "All is well" }, rival, replaced: "before: Fire drill", result: "The page is changed" });
    },

    async previewWithoutTag() {
      const { readCondition, send } = await import("./console/lib/api.js");
      const condition = { ...(await readCondition("v1/page")), tag: null };
      await ask("PUT", "v1/page", { notice: "Second drill" });
      const answer = await send("PUT", "v1/page", { notice: "Stale", reason: REASON }, { condition }).catch((error) => error);
      ensure(answer.code === "changed", "a stale preview without a tag is applied");
    },

    async invitations() {
      await open("invitations", "Invite");
      ensure(!(await type("class", "4294967296")).checkValidity(), "a class that is too large is accepted");
      await change({ fields: { class: "3" }, result: "pingward join " });
      await open("invitations", "Revoke");
      await change({ result: "The token is revoked" });

      await open("invitations", "Admit a key");
      const rival = () => ask("POST", `v1/keys/${strangerKey}/expel`, {});
      await change({ fields: { key: strangerKey }, rival, replaced: "takes back the expulsion", result: "is admitted" });
    },

    async operators() {
      await open("operators", "Add");
      await change({ fields: { name: "olga" }, preview: "with your own token", result: "with this token until 2" });

      await addOperator("first", "1");
      await open("operators", "[title='Revoke the token of deputy']");
      await find("[data-label='Added by']", "deputy");
      await change({ preview: "first", rival: () => addOperator("second", "2"), replaced: "first, second", result: "first, second" });
    },

    async endpoints() {
      const rival = (endpoint) => () => ask("PUT", "v1/nodes/f-1/endpoint", { endpoint });
      await open("nodes/f-1", "Approve an endpoint");
      await change({ fields: { endpoint: "127.0.0.1:80/a" }, rival: rival("127.0.0.1:80/b"), replaced: "80/b", result: "80/a" });
      await open("nodes/f-1", "Withdraw");
      await change({ rival: rival("127.0.0.1:80/c"), replaced: "80/c", result: "is withdrawn" });
    },

    async maintenance() {
      const start = Date.now() + 86_400_000;
      const plan = (reason, days) => ask("POST", "v1/maintenance/add", { node: "f-1", start_ms: start + days * 86_400_000, duration_ms: 60_000, reason });
      await open("nodes/f-1", "Declare maintenance");
      ensure(!(await type("length", "1h")).checkValidity(), "1h is accepted as a number");
      await change({ fields: { length: "2" }, result: "has maintenance" });
      await plan("new disks", 0);
      await plan("new cables", 1);
      location.hash = "#/maintenance";
      for (const reason of [REASON, "new disks", "new cables"]) await find("[data-label=By]", reason);

      location.hash = "#/nodes/f-1";
      (await find(".notice:has(button)", "new cables")).querySelector("button").click();
      await change({ preview: "Stays", rival: () => plan("new fans", 1), replaced: "new fans", result: "new disks" });
      const { windows } = await ask("GET", "v1/nodes/f-1/maintenance");
      ensure(windows.map(({ reason }) => reason).join() === `${REASON},new disks`, JSON.stringify(windows));
    },

    async payouts() {
      await open("payouts", "Close a payout");
      await change({ fields: { name: "first", after: "none" }, preview: "Earned before", result: "The payout first is closed" });
      await open("payouts/first", "Return rows");
      await change({ fields: {}, result: "Returned" });
    },

    async settings() {
      const rival = () => ask("PUT", "v1/settings", { settings: { "policy_limits.deadline_ms": 4_000 } });
      await open("settings?q=policy_limits.deadline_ms", "Change");
      const both = "is set to 500000, but the cluster uses";
      await change({ fields: { text: "500000" }, preview: both, rival, replaced: "4000 → 500000", result: both });
      await find(".setting", both);
    },

    async policies() {
      for (const points of [21, 22, 23, 24]) {
        await open("policies/reward", "Stage");
        await change({ fields: { "config.points_per_round": String(points) }, result: "is staged" });
      }
      await open("policies/reward", "Stage");
      await type("config.points_per_round", "25");
      await click("dialog button", "Preview");
      await find(".preview", "removes its oldest candidate");
      await click("dialog button", "Cancel");
      await until("end of the dialog", () => !document.querySelector("dialog"));

      const [first, second, third] = await Promise.all([21, 22, 23].map(findCandidate));
      const button = (verb, digest) => `[title^='${verb}'][title*='${digest.slice(7, 15)}']`;

      await open("policies/reward", button("Run", first));
      const shadow = () => ask("POST", "v1/policies/reward/shadow", { digest: second });
      await change({ rival: shadow, replaced: "This ends the shadow", result: "The shadow runs" });

      const activate = (digest, points) => () => ask("POST", "v1/policies/reward/activate", { digest }).then(() => waitForPoints(points));
      await open("policies/reward", button("Activate", first));
      await change({ rival: activate(second, 22), replaced: "22 → 21", result: "decides from round" });
      await waitForPoints(21);
      await open("policies/reward", "Roll back");
      await change({ rival: activate(third, 23), replaced: "23 → 21", result: "The rollback applies" });
    },

    async faults() {
      await openDirectly("policy-actions", ({ acceptMoves }) => acceptMoves("ban"));
      await change({ result: "take effect" });
      await openDirectly("node-actions", ({ acceptLoss }) => acceptLoss);
      await change({ result: "is trusted" });
      await openDirectly("node-actions", ({ confirmTime }) => confirmTime);
      await change({ result: "The time is confirmed" });
    },

    async bans() {
      const rival = (node, reason) => () => ask("POST", "v1/bans", { node, rounds: 100_000, reason });
      await open("nodes/f-1", "Ban");
      await change({ fields: { length: "3" }, rival: rival("f-1", "it cheats"), replaced: "This replaces a ban", result: "is banned" });
      await open("activity?only=in-force", "Lift");
      for (const [label, text] of Object.entries({ Time: ":", By: "operator", Ends: "about" })) await find(`[data-label=${label}]`, text);
      await change({ rival: rival("f-1", "it still cheats"), replaced: "it still cheats", result: "in good standing" });
      await find(".card", "No ban is in force");
      await rival("f-2", "for an objection")();
    },

    async objections() {
      await open("objections", "Reject");
      await change({ result: "The objection is rejected" });
    },

    async expulsions() {
      await open("nodes/f-2", "Expel");
      await change({ result: "is expelled" });
      await open("nodes/f-2", "Admit again");
      await change({ preview: "takes back the expulsion", result: "is admitted" });
    },

    /** The answer is lost after the supers have made the change. */
    async lostAnswer() {
      await open("operators", "Add");
      await type("name", "lost");
      await click("dialog button", "Preview");
      const reason = await type("reason", "   ");
      ensure(!reason.checkValidity(), "a reason of spaces is accepted");
      await type("reason", REASON);

      const slowFetch = window.fetch;
      window.fetch = (url, options) => {
        if (!options.method) return slowFetch(url, options);
        window.fetch = slowFetch;
        return plainFetch(url, options).then(() => Promise.reject(new TypeError("the line is cut")));
      };
      reason.form.requestSubmit();
      await find("dialog [role=alert]", "The server does not answer");

      window.fetch = async (url, options) => {
        if (!options.method) return slowFetch(url, options);
        window.fetch = slowFetch;
        return Response.json({ code: "busy", detail: "this node is busy" }, { status: 503 });
      };
      reason.form.requestSubmit();
      await find("dialog [role=alert]", "this node is busy");
      await find("dialog [role=alert]", "The change may have been made");
      reason.form.requestSubmit();
      const token = (await find(".secret code")).textContent;
      ensure((await ask("GET", "v1/whoami", undefined, token)).name === "lost", "the shown token is not the stored one");
      await click("dialog button", "Done");
    },

    /** Ends with the sign-in inside the dialog. */
    async typedConfig() {
      await open("policies/reward", "Stage");
      await type("config.points_per_round", "77");
      await type("source", "reward-table");
      const rules = await type("config.rules", '[\n{"points": 1}\n{"points": 2}\n]');
      ensure(rules.validationMessage.includes("line 3 column 1"), rules.validationMessage);
      await type("source", "(active)");

      await ask("DELETE", "v1/operators/ada", {});
      await find("dialog", "Sign in to continue");
    },

    async afterSignIn() {
      ensure((await find("[name='config.points_per_round']")).value === "77", "the typed config is lost");
      await change({ fields: {}, preview: "→ 77", result: "is staged" });
    },
  };
}
