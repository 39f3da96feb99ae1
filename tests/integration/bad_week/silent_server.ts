/** This module holds the event in which a server goes silent, and returns without the operator. */

import { assertLess } from "@std/assert";
import { roundedDuration } from "../../../lib/base/text/units.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { MAX_WAIT_MS, requireShortWaits } from "../../../lib/verify/chaos/silence.ts";
import { TimedClients } from "../../../lib/verify/waits/timed_clients.ts";
import { WaitMeter } from "../../../lib/verify/waits/wait_meter.ts";
import { nowMs, sleep } from "../../../tools/harness/harness.ts";
import { type Machine, PORT } from "./machines.ts";
import { AS_USER } from "./operator.ts";

const SILENCE_MS = 20_000;
/** The server leads again within this time, and a wait that begins then can reach the bound. */
const RETURN_MS = 20_000;

/** The time of an order includes the waits of the Python worker. */
export async function silentServer({ site, machines, random, shop, operator }) {
  await operator.untilSettled();
  const [machine, meter] = [random.pick(machines), new WaitMeter(systemClock)];
  const applications = ["a", "b", "c"].map((name) =>
    new TimedClients({
      ...{ name, meter, clock: systemClock, random: random.fork(), paceMs: 500 },
      newClient: () => shop.newRootClient(),
    })
  );
  let waits;
  try {
    for (const clients of applications) await clients.start();
    const first = shop.ledger.orders.length;
    await silence(site, machine);
    await sleep(RETURN_MS);
    const orderMs = Math.max(
      ...shop.ledger.orders.slice(first)
        .map(({ placedMs, finishedMs }) => Math.min(finishedMs, nowMs()) - placedMs),
    );
    waits = [...meter.longest(), `whole order ${roundedDuration(orderMs)}`].join(", ");
    for (const { failure } of applications) requireShortWaits(meter, failure);
    assertLess(orderMs, MAX_WAIT_MS, `an order has taken too long: ${waits}`);
  } finally {
    await Promise.all(applications.map((clients) => clients.close()));
  }
  // `explain` would report their queues, which have no worker any longer.
  for (const { queue, topic } of applications) {
    await site.run(
      `trilog topic delete ${queue} --accept-loss; trilog topic delete ${topic}`,
      AS_USER,
    );
  }
  await operator.untilSettled();
  return `${machine.id} is silent and returns; the longest waits: ${waits}`;
}

/**
 * Packets are dropped on arrival, so that no sender gets an error. The server is also suspended,
 * because the connections that it has dialled do not carry its address.
 */
async function silence(site, machine: Machine): Promise<void> {
  machine.freeze();
  await site.run(`nft 'table ip silence { chain in { type filter hook input priority 0;
    ip daddr ${machine.host} tcp dport ${PORT} drop; }; }'`);
  await sleep(SILENCE_MS);
  await site.run("nft delete table ip silence");
  machine.server.signal("SIGCONT");
}
