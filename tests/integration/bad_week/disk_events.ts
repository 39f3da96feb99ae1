/** This module holds the events in which a stream fills the disks. `events.ts` describes their form. */

import { assert, assertStringIncludes } from "@std/assert";
import { nowMs, sleep } from "../../../tools/harness/harness.ts";
import { AS_USER, type Operator } from "./operator.ts";

/** It is less than a segment. */
const FLOOD_MIB = 48;
const RUNAWAY = { roomMib: 128, stalledMs: 5_000, unnoticedMs: 15_000 };

export async function fullDisk({ site, machines, operator, afterwards, isEvenSeed }) {
  // A topic that began on a roomy disk has segments so large that a size limit frees nothing.
  const createTopic = () =>
    site.run("trilog topic create clicks; echo | trilog produce clicks", AS_USER);
  if (isEvenSeed) await createTopic();
  await shrinkDisks(machines, FLOOD_MIB, afterwards);
  if (!isEvenSeed) await createTopic();
  const clicks = `head -n ${1_200 * FLOOD_MIB} <(yes $(printf %01000d 0))`;
  const flood = site.execute(
    ["bash", "-c", `${clicks} | trilog produce clicks --timeout 100s`],
    AS_USER,
  );
  await limitTopic(operator, "clicks");
  const { success, printed } = await flood;
  assert(success, `the commands have not made room for the other clicks: ${printed}`);
  return `${isEvenSeed ? "an old" : "a new"} topic without a limit fills three disks`;
}

/** The producer never gives up, so the remedy must hold while it writes the whole room once more. */
export async function runawayProducer({ site, machines, shop, operator, afterwards }) {
  await operator.untilSettled();
  await site.run("trilog topic create debug", AS_USER);
  afterwards.defer(() => site.run("trilog topic delete debug", AS_USER));
  await shrinkDisks(machines, RUNAWAY.roomMib, afterwards);
  const beganMs = nowMs();
  const producer = shop.startProgram("runaway.ts");
  afterwards.defer(() => producer.kill());
  const storedMib = () => Number(producer.lines("stdout").at(-1) ?? 0);
  await producer.line("stdout", /./);
  await whileRising(storedMib);
  await operator.diagnose(["disk_refuses_data"]);
  await sleep(RUNAWAY.unnoticedMs);
  await operator.diagnose(["disk_refuses_data"]);
  const orders = await shop.ledger.requirePromptSince(beganMs);
  const fullMib = storedMib();
  await limitTopic(operator, "debug");
  const goalMib = fullMib + RUNAWAY.roomMib;
  await operator.repeat("the producer to write the whole room again", async () => {
    await whileRising(() => Math.min(storedMib(), goalMib));
    return storedMib() >= goalMib;
  });
  await shop.log.untilAcknowledged();
  await operator.repeat(
    "the disks to accept streams",
    async () => (await operator.explain()).every(({ code }) => code !== "disk_refuses_data"),
  );
  assert(!producer.exited, `the producer has given up: ${producer.text("stderr")}`);
  return `${fullMib} MiB fill the disks; until the remedy, ${orders}`;
}

/** The speed of the producer depends on the machine, so no time limit applies while it progresses. */
async function whileRising(read: () => number): Promise<void> {
  for (let last = -1; read() > last; await sleep(RUNAWAY.stalledMs)) last = read();
}

async function shrinkDisks(machines, roomMib: number, afterwards): Promise<void> {
  for (const machine of machines) {
    await machine.setRoomForStreams(roomMib);
    afterwards.defer(() => machine.setFreeSpace());
  }
}

/** The old data is larger than the topic that fills the disks, and the advice must spare it. */
async function limitTopic(operator: Operator, topic: string): Promise<void> {
  // While a coordinator's metrics are missing, `explain` advises no limit.
  const advice = await operator.repeat("a command that frees space", async () => {
    const advice = await operator.diagnose(["disk_refuses_data"]);
    return advice.commands[0]?.includes("topic alter") && advice;
  });
  const command = advice.command("topic alter");
  assertStringIncludes(command.text, `topic alter ${topic} `, "the advice blames another topic");
  await operator.run(command);
}
