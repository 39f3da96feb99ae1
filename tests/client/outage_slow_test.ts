/** These tests make every asynchronous call of the library while its servers are dead or silent. */

import { assertEquals } from "@std/assert";
import { Client, TrilogError } from "../../lib/client/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { failingCalls, interruptedCalls, WAITS } from "./outage_calls.ts";

const OUTAGES = {
  dead: (machine) => machine.stop("kill"),
  silent: (machine) => machine.process.pause(),
};
const OUTAGE_CODES = ["unavailable", "outcome_unknown", "deadline_exceeded"];

/** The reference is generated from the exports, so a new call appears in it. */
function documentedCalls(): string[] {
  const read = (page: string) =>
    Deno.readTextFileSync(new URL(`../../docs/reference/${page}`, import.meta.url));
  const [index] = read("library.md").split("\n## Clocks and randomness")[0].split("\n## Connecting")
    .slice(1);
  const library = [...new Set(index.match(/library\/[\w-]+\.md/g))].map(read).join("\n");
  return [...library.matchAll(/^### (.*)\n\n```text\n[^`]*\): (Promise|Async)/gm)]
    .map(([, name]) => name.replace("\\", ""));
}

function programOf({ deployment, program, random }: VirtualCluster, timeoutMs?: number) {
  const { clock, sockets, client: { newRequestId } } = program;
  const bootstrap = deployment.peers.map(({ address }) => address);
  const options = { bootstrap, clock, sockets, newRequestId, random, timeoutMs, warn() {} };
  const client = Client.unconnected(options);
  const event = client.event("paid");
  const queue = client.queue("mail", { steps: true });
  return { client, options, queue, event, subscription: event.subscription("audit") };
}

/** Starts a call. The result returns what is wrong with its outcome so far. */
function observe(cluster: VirtualCluster, seconds: number, call, mayResolve: boolean) {
  const startMs = cluster.nowMs;
  let fault = seconds === WAITS ? null : "has not ended";
  const end = (outcome: string, isAllowed: boolean) => {
    const took = (cluster.nowMs - startMs) / 1_000;
    const isPunctual = seconds !== WAITS && took < seconds + 0.1;
    fault = isAllowed && isPunctual ? null : `after ${took.toFixed(1)} s: ${outcome}`;
  };
  call().then(
    () => end("resolved", mayResolve),
    (error) =>
      end(
        `${error.code}: ${error.message}`,
        error instanceof TrilogError && OUTAGE_CODES.includes(error.code),
      ),
  );
  return () => fault;
}

for (const [outage, begin] of Object.entries(OUTAGES)) {
  for (const timeoutMs of [undefined, 2_000]) {
    Deno.test(`every call ends in time with ${outage} servers and timeoutMs ${timeoutMs}`, async () => {
      const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
      const [used, fresh] = [programOf(cluster, timeoutMs), programOf(cluster, timeoutMs)];
      await cluster.settle(Promise.all([used.queue.add(1), used.event.publish(1)]));
      const groups = {
        interrupted: await cluster.settle(interruptedCalls(used)),
        used: failingCalls(used),
        fresh: failingCalls(fresh),
      };
      const names = Object.values(groups).flat().map(([name]) => name.split(" ")[0]);
      assertEquals(new Set(names), new Set(documentedCalls()), "outage_calls.ts lists every call");
      cluster.deployment.machines.forEach(begin);
      await cluster.run(10);
      const observed = Object.entries(groups).flatMap(([group, calls]) =>
        calls.map(([name, byDefault, limited, call]) => ({
          name: `${name} (${group})`,
          fault: observe(cluster, timeoutMs ? limited : byDefault, call, group === "interrupted"),
        }))
      );
      await cluster.run(130_000);
      assertEquals(observed.flatMap(({ name, fault }) => fault() ? `${name} ${fault()}` : []), []);
    });
  }
}
