/** This module holds the events in which servers stop answering. `events.ts` describes their form. */

import { assert } from "@std/assert";
import { nowMs } from "../../../tools/harness/harness.ts";
import { type Machine, PORT } from "./machines.ts";
import { AS_USER, type Operator } from "./operator.ts";

export async function killedServer({ machines, random, operator }) {
  const machine = random.pick(machines);
  await machine.kill();
  await restart(operator, machine);
  return `kill -9 of ${machine.id}`;
}

export async function hungServer({ machines, random, shop, operator, isEvenSeed: canResume }) {
  const machine = random.pick(machines);
  machine.freeze();
  const note = await workWithout(shop, [machine]);
  const advice = await operator.diagnose(["server_unresponsive", "server_down"], machine.id);
  if (canResume) {
    await operator.run(advice.command("kill -CONT"));
  } else {
    await operator.perform(advice.says("End a hung process"), () => machine.kill());
    await restart(operator, machine);
  }
  await operator.untilSettled();
  return `a server ${canResume ? "is suspended" : "hangs"}; ${note}`;
}

/** Machines without power close no connections, so the servers end only when the power returns. */
export async function lostZone({ site, machines, random, shop, operator }) {
  await operator.repeat("the promise that a zone may fail", async () => {
    const { printed } = await site.execute(["trilog", "cluster", "status"], AS_USER);
    return printed.includes("racks: any one may fail");
  });
  const zones = [...Map.groupBy(machines, ({ zone }) => zone).values()];
  const [lost] = random.shuffled(zones).sort((one, other) => other.length - one.length);
  for (const machine of lost) machine.freeze();
  const note = await workWithout(shop, lost);
  for (const { id } of lost) {
    const advice = await operator.diagnose(["server_unresponsive", "server_down"], id);
    advice.says("its machine is unreachable");
  }
  await Promise.all(lost.map((machine) => machine.kill()));
  for (const machine of lost) await restart(operator, machine);
  await operator.untilSettled();
  return `zone ${lost[0].zone} loses its power; ${note}`;
}

/** The lost server is one of the first three, because their addresses are in every list. */
export async function replacedServer({ site, machines, spares, shop, random, operator }) {
  const [lost, successor] = [random.pick(machines.slice(0, 3)), spares.pop()];
  await lost.kill();
  machines[machines.indexOf(lost)] = successor;
  successor.zone = lost.zone;
  // The new machine is delivered with its certificate, like the first three.
  const { host: HOST, name: DIR } = successor;
  await site.run(`trilog tls init tls ${HOST}`);
  const values = { HOST, PORT, DIR, FILE: [`tls/${HOST}.pem`, `tls/${HOST}.key`] };
  const start = await commandFor(operator, lost, "--listen HOST:PORT", values);
  await operator.perform(start, (text) => successor.start(text));
  const drain = await commandFor(operator, lost, "cluster drain");
  const beganMs = nowMs();
  await operator.run(drain);
  const orders = await shop.ledger.requirePromptSince(beganMs);
  for (const words of ["cluster remove-manager", "cluster remove "]) {
    await operator.run(await commandFor(operator, lost, words));
  }
  await updateJoinLists(operator, machines);
  return `${lost.id} is lost for good, and ${successor.id} has another address; during the copy, ${orders}`;
}

/** Without this, the servers could not bootstrap a cluster after `lost-data`. */
async function updateJoinLists(operator: Operator, machines: Machine[]): Promise<void> {
  const advice = await operator.diagnose(["join_lists_differ"]);
  const flag = advice.flag("--join");
  for (const machine of machines) {
    await operator.perform(advice.says(`${flag}, and restart one at a time`), async () => {
      await machine.stop();
      machine.bootCommand = machine.bootCommand!.replace(/--join \S+/, flag);
      await machine.start(machine.bootCommand);
      await operator.untilSettled();
    });
  }
  const codes = (await operator.explain()).map(({ code }) => code);
  assert(!codes.includes("join_lists_differ"), "the advised list has not ended the warning");
}

/** The rate must return before the operator does anything. */
async function workWithout(shop, absent: Machine[]): Promise<string> {
  const seconds = (await shop.ledger.untilRecovered(nowMs()) / 1_000).toFixed(1);
  return `work has its rate without ${absent.map(({ id }) => id).join(" and ")} after ${seconds} s`;
}

async function restart(operator: Operator, machine: Machine): Promise<void> {
  const advice = await operator.diagnose(["server_down"], machine.id);
  await operator.perform(advice.command("trilog server"), (text) => machine.start(text));
}

/** The finding about a lost server offers each command only once it can succeed. */
function commandFor(operator: Operator, { id }: Machine, words: string, values = {}) {
  return operator.repeat(`explain to advise "${words}" for ${id}`, async () => {
    const finding = (await operator.explain()).find(({ subject, advice }) =>
      subject === id && advice.commands.some((command) => command.includes(words))
    );
    return finding?.advice.command(words, values);
  });
}
