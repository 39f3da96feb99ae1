/** This module runs a schedule beside the jobs of a run, and records its ticks in the history. */

import { textOf } from "../../../../lib/base/encoding/bytes.ts";
import { readAll } from "../../../../lib/verify/sim/deployment/clients.ts";
import { TICKS, WALL_START_MS } from "./drivers/driver.ts";
import type { DriverName } from "./drivers/drivers.ts";
import type { Schedule } from "./model/history.ts";
import type { ModelRun } from "./model_run.ts";

const NAME = "regular";
const EVERY_SECONDS = 2;

/** Keeps a schedule for as long as `during` runs. Its topic is created first. */
export async function withSchedule(
  run: ModelRun,
  driver: DriverName,
  missed: Schedule["missed"],
  during: () => Promise<void>,
): Promise<void> {
  const { cluster } = run;
  const timed = async (command: () => Promise<unknown>) => {
    const fromMs = cluster.nowMs;
    await command();
    return { fromMs, toMs: cluster.nowMs };
  };
  const cron = `*/${EVERY_SECONDS} * * * * *`;
  await cluster.createTopic(TICKS, 1);
  const set = await timed(() => run.drivers[driver].operator!.setSchedule(NAME, cron, missed));
  await during();
  await run.recover();
  const deleted = await timed(() => run.drivers[driver].operator!.deleteSchedule(NAME));
  await run.sleep(1_500 * EVERY_SECONDS);
  const ticks: Schedule["ticks"][number][] = [];
  await readAll(cluster.program, TICKS, 0, ({ timestampMs, headers }) => {
    const tickMs = Number(textOf(headers.find(({ key }) => key === "trilog-tick")!.value!));
    ticks.push({ tickMs: tickMs - WALL_START_MS, sentMs: timestampMs - WALL_START_MS });
    return "";
  });
  run.history.schedules.push({
    name: NAME,
    everyMs: 1_000 * EVERY_SECONDS,
    missed,
    set,
    deleted,
    ticks,
  });
}
