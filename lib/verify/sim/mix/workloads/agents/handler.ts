/** This module is the handler of the workload `agents`. */

import { PermanentError, type QueueJob } from "../../../../../client/mod.ts";
import type { Session } from "../../session.ts";
import { withoutStack } from "../workers.ts";
import type { AgentLedger } from "./ledger.ts";

/** The signal for which a job that stays waits. */
export const RELEASE = "release";
const SLEEP_MS = 1_000;

export interface State {
  readonly order: number;
  readonly round: number;
}

export async function runAgent(
  ledger: AgentLedger,
  job: QueueJob<State>,
  session: Session,
): Promise<void> {
  const { round } = job.data;
  const order = ledger.orders[job.data.order];
  const agent = ledger.agentOf(order, job.address, round);
  let position = 0;
  const fetchPage = async (name: string, bytes: number, runMs: number) => {
    let [hasRun, isRepeated] = [false, false];
    const value = await job.step(name, () => {
      [hasRun, isRepeated] = [true, agent.results.has(name)];
      const page = ledger.newValue(agent, name, bytes);
      return runMs === 0 ? page : session.sleep(runMs).then(() => page);
    });
    if (isRepeated) ledger.noteRepeatedRun(agent, name);
    ledger.count(hasRun ? "pages" : "replayed_pages");
    ledger.noteResult(agent, name, value, position++);
  };
  for (const [stage, { sizes, staggerMs = 0, then }] of order.stages.entries()) {
    await Promise.all(
      sizes.map((bytes, at) => fetchPage(`page ${stage}.${at}`, bytes, at * staggerMs)),
    );
    if (then === "sleep") await job.sleep(`sleep ${stage}`, SLEEP_MS);
    else if (then !== "continue" && !agent.failedStages.has(stage)) {
      agent.failedStages.add(stage);
      throw withoutStack(new (then === "die" ? PermanentError : Error)("the model has failed"));
    }
  }
  if (round < order.rounds - 1) await job.restart({ ...job.data, round: round + 1 });
  if (order.stays) await job.waitFor(RELEASE);
  agent.isEnded = true;
}
