/**
 * This worker runs six workflows in the styles that Inngest, Temporal and DBOS document. No
 * declaration and no worker has an option.
 *
 *     deno run -A application.ts LIBRARY_URL ADDRESS PROVIDER_URL good|bad
 */

const [library, address, providerUrl, release] = Deno.args;
const { Client, PermanentError } = await import(library);
const client = await Client.connect({ bootstrap: [address] }, 60_000);
const declare = (name) => client.workflow(name);
const parcels = declare("parcels");

/** Runs a step that asks the provider for the effect `NAME SUBJECT`. */
function effect(job, name: string, options = {}) {
  return job.step(name, async ({ idempotencyKey }) => {
    if (release === "bad" && ["confirm", "pack"].includes(name)) throw new TypeError("a bug");
    const body = JSON.stringify({ effect: `${name} ${job.data}`, key: idempotencyKey });
    const response = await fetch(providerUrl, { method: "POST", body });
    const text = await response.text();
    if (response.status === 422) throw new PermanentError(text);
    if (!response.ok) throw new Error(text);
  }, options);
}

const HANDLERS = {
  /** Temporal's saga collects compensations, and runs them in reverse. */
  async saga(job) {
    const compensations = [];
    try {
      await effect(job, "reserve");
      compensations.unshift("release");
      await effect(job, "charge");
      compensations.unshift("refund");
      await effect(job, "ship", { retries: 1 });
    } catch (error) {
      if (error.mayHaveSucceeded) await effect(job, "ask support");
      else for (const name of compensations) await effect(job, name);
    }
    await job.waitFor("survey", { timeoutMs: job.data.startsWith("patient") ? undefined : 100 });
    await effect(job, "confirm");
  },

  /** Inngest's steps are caught in a loop, with a sleep between the tries. */
  async dunning(job) {
    for (let round = 1; round <= 4; round += 1) {
      try {
        await effect(job, `collect ${round}`, { retries: 0 });
        break;
      } catch {
        await effect(job, `remind ${round}`);
        await job.sleep(`pause ${round}`, 100);
      }
    }
    await effect(job, "confirm");
  },

  /** DBOS notifies a person, and then receives a message with a timeout. */
  async approval(job) {
    await effect(job, "notify");
    try {
      const answer = await job.waitFor("decision", { timeoutMs: 86_400_000 });
      await effect(job, answer?.value === "yes" ? "pay out" : "escalate");
    } finally {
      await effect(job, "close ticket");
    }
    await effect(job, "confirm");
  },

  /** Parallel steps, and then Temporal's child workflows, one of which fails for good. */
  async fanout(job) {
    await Promise.all(["a", "b", "c"].map((part) => effect(job, `quote ${part}`)));
    const children = ["book", "fragile"].map((item) => parcels.child(`${job.data} ${item}`));
    for (const [at, { state }] of (await job.children("parcels", children)).entries()) {
      if (state !== "done") await effect(job, `credit ${at}`);
    }
    await effect(job, "confirm");
  },

  parcels: (job) => effect(job, "pack"),

  async campaign(job) {
    for (let person = 0; person < 40; person += 1) await effect(job, `mail ${person}`);
    await effect(job, "confirm");
  },

  /** Its sender delivers it again, with the same id, while it waits. */
  async webhook(job) {
    await effect(job, "book");
    await job.waitFor("decision");
    await effect(job, "confirm");
  },
};

const workers = Object.entries(HANDLERS).map(([name, handler]) => declare(name).process(handler));
await Promise.all(workers.map((worker) => worker.ready));
console.log("ready");
