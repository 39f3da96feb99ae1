/** This module upgrades the data of an earlier build, and kills the server during the migration. */

import { resolve } from "@std/path";
import { type Harness, nowMs, sleep } from "../../harness/harness.ts";
import { formatInteger, report } from "../figures.ts";
import { OldServer } from "./old_server.ts";
import { PATIENCE_MS } from "./old_topic.ts";

async function until(what: string, isDone: () => boolean): Promise<void> {
  for (const endMs = nowMs() + PATIENCE_MS; !isDone(); await sleep(1)) {
    if (nowMs() > endMs) throw new Error(`Cannot continue: there is still no ${what}`);
  }
}

export async function measureUpgrade(
  harness: Harness,
  folder: string,
  batches: number,
): Promise<void> {
  const [earlier, current] = [[resolve(folder, "dist/trilog")], [harness.binary]];
  const server = new OldServer(harness);
  const rows: string[][] = [];
  const addRow = (title: string, startMs: number, checked: number) => {
    const figures = [startMs, server.peakMiB, server.files(".history").length, checked];
    rows.push([title, ...figures.map(formatInteger)]);
  };
  await server.start(earlier);
  await server.stop();
  server.generate(batches);
  addRow("this build, at the old level", await server.start(current), await server.check("sample"));
  await server.stop();
  addRow("the earlier build again", await server.start(earlier), await server.check("sample"));
  await server.stop();

  const checkpoints = server.files(".snapshot").length;
  const startMs = await server.start(current);
  const raise = harness.start("cluster", "level", "--raise", "--bootstrap", server.address);
  await until("history file", () => server.files(".history").length > 0);
  await server.stop("kill");
  await raise.dispose();
  addRow("killed after the rise of the level", startMs, 0);

  const resumedMs = await server.start(current);
  await until("new checkpoint", () => server.files(".snapshot").length > checkpoints);
  addRow("resumed", resumedMs, await server.check("sample"));
  await server.stop();
  const migratedMs = await server.start(current, "--memory=256MiB");
  addRow("migrated, with --memory=256MiB", migratedMs, await server.check("all"));
  await server.stop();
  await report(null, ["", "start, ms", "peak MiB", "history files", "messages checked"], rows);
  const verify = harness.start("verify", resolve(server.data, "broker"));
  if (await verify.status(PATIENCE_MS) !== 0) {
    throw new Error(verify.text("stdout") + verify.text("stderr"));
  }
}
