/** These tests check how a server finds its memory budget, and how it divides it. */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import {
  availableMemory,
  cgroupLimitFiles,
  MemoryBudget,
  SHARE_NAMES,
} from "../../lib/base/load/memory_budget.ts";
import { decodeDiskReport, encodeDiskReport } from "../../lib/consensus/net/reports/disk_report.ts";
import { partOfShare } from "../../lib/coordinator/service/table_limits.ts";
import { latestReports } from "../../lib/coordinator/table_reports.ts";
import { parseSize } from "../../lib/base/text/units.ts";
import { CLUSTER_STORE_BYTES } from "../../lib/apps/kv/partition_machine.ts";
import { ITEM_BYTES } from "../../lib/broker/served_partition.ts";
import { SPAN_BYTES } from "../../lib/coordinator/coordinator_partition.ts";
import { skipOnWindows } from "../../tools/harness/skipping.ts";

const MIB = 2 ** 20;
const NO_LIMIT_OF_VERSION_1 = "9223372036854771712";

const available = (flagBytes, limits, heapBytes = Infinity) =>
  availableMemory({ flagBytes, heapBytes, cgroupLimits: () => limits, machineBytes: () => 1_000 });

Deno.test("the flag wins over the system's limit, and an excess is reported", () => {
  assertEquals(available(300, "300\n"), { bytes: 300, source: "flag" });
  const exceeded = { bytes: 300, source: "cgroup" };
  assertEquals(available(301, "300\n"), { bytes: 301, source: "flag", exceeded });
  assertEquals(available(2_000, "").exceeded, { bytes: 1_000, source: "machine" });
});

Deno.test("no budget exceeds the limit of the heap", () => {
  for (const flagBytes of [undefined, 900]) {
    assertEquals(available(flagBytes, "", 400), { bytes: 400, source: "heap" });
  }
});

Deno.test("the options of the built program let the heap hold a budget of 1 TiB", async () => {
  const options = new URL("../../lib/terminal/deno_options.txt", import.meta.url);
  const [flags] = /--v8-flags=.*/.exec(Deno.readTextFileSync(options));
  const limit = 'String((await import("node:v8")).getHeapStatistics().heap_size_limit)';
  const args = ["eval", "--no-config", flags, "--print", limit];
  const { stdout } = await new Deno.Command(Deno.execPath(), { args }).output();
  assert(Number(new TextDecoder().decode(stdout)) >= 2 ** 40);
});

Deno.test("the lowest limit of the cgroups wins over the machine", () => {
  assertEquals(available(undefined, "max\n500\n300\n"), { bytes: 300, source: "cgroup" });
  for (const limits of ["", "max\n", `${NO_LIMIT_OF_VERSION_1}\n`, "-1\nnonsense"]) {
    assertEquals(available(undefined, limits), { bytes: 1_000, source: "machine" });
  }
});

const MEMBERSHIPS = {
  "0::/\n": ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory.high"],
  "0::/a.slice/b:c\n": ["", "/a.slice", "/a.slice/b:c"].flatMap((path) =>
    ["max", "high"].map((limit) => `/sys/fs/cgroup${path}/memory.${limit}`)
  ),
  "5:cpu:/x\n4:hugetlb,memory:/pod\n1:name=systemd:/y\n": ["", "/pod"].map((path) =>
    `/sys/fs/cgroup/memory${path}/memory.limit_in_bytes`
  ),
};

Deno.test("the limits of a cgroup and of its parents count, in both versions", () => {
  for (const [membership, files] of Object.entries(MEMBERSHIPS)) {
    assertEquals(cgroupLimitFiles(membership), files);
  }
});

Deno.test("the launcher script reads the same files as the program", {
  ignore: skipOnWindows("a Unix shell"),
}, async () => {
  const script = Deno.readTextFileSync(
    new URL("../../lib/terminal/start_deno.sh", import.meta.url),
  );
  const [fragment] = /TRILOG_CGROUP_LIMITS=\$\(.*?\|\| :/s.exec(script)!;
  for (const [membership, files] of Object.entries(MEMBERSHIPS)) {
    const root = Deno.makeTempDirSync();
    const write = (path, text) => {
      Deno.mkdirSync(join(root, path, ".."), { recursive: true });
      Deno.writeTextFileSync(join(root, path), text);
    };
    write("/proc/self/cgroup", membership);
    // The root of version 2 has no limit file on a real machine.
    const present = files.slice(files.length > 2 ? 2 : 0);
    for (const [at, file] of present.entries()) write(file, `${at}\n`);
    const moved = fragment.replaceAll(/\/(sys|proc)\//g, `${root}/$1/`);
    const args = ["-ec", `${moved}; echo "$TRILOG_CGROUP_LIMITS"`];
    const { stdout, stderr } = await new Deno.Command("sh", { args }).output();
    Deno.removeSync(root, { recursive: true });
    const limits = new Set(new TextDecoder().decode(stdout).trim().split("\n"));
    assertEquals([limits, stderr.length], [new Set(present.map((_, at) => String(at))), 0]);
  }
});

Deno.test("the shares together leave room for the runtime", () => {
  const budget = new MemoryBudget(256 * MIB);
  assert(SHARE_NAMES.reduce((sum, name) => sum + budget.shareBytes(name), 0) <= 160 * MIB);
  assertEquals(MemoryBudget.UNLIMITED.atMost(256 * MIB), budget);
});

Deno.test("coordinator partitions divide a share by need", () => {
  const others = (...sizes) => [...sizes, ...new Array(15 - sizes.length).fill(0)];
  assertEquals(partOfShare("results", 1_600, others()), 1_600);
  assertEquals(partOfShare("results", 1_600, others(1_500, 200)), 700);
  // Records cannot be evicted, so the other partitions keep what they have.
  assertEquals(partOfShare("job_records", 1_600, others(1_000, 200)), 400);
  assertEquals(partOfShare("job_records", 1_600, others(1_600)), 100);
});

Deno.test("a partition about which nothing is known lowers no limit", () => {
  for (const name of ["results", "job_records"]) assertEquals(partOfShare(name, 1_600, [0]), 1_600);
});

Deno.test("the most advanced replica of a partition decides its size", () => {
  const reports = [[0, 0, 5], [0, 0, 9], [0, 0, 1], [1, 1, 2], [1, 0, 7]]
    .map(([partition, epoch, appliedIndex]) => ({ partition, epoch, appliedIndex }));
  assertEquals(latestReports(reports), [reports[1], reports[3]]);
});

Deno.test("a ping carries the budget after the fields that 0.5.0 reads", () => {
  const disk = { isFull: false, roomBytes: 7 };
  const tables = [{ partition: 3, epoch: 0, appliedIndex: 8, sizes: [1, 2] }];
  const memory = { budgetBytes: 9, usedUp: ["store", "of_a_later_release"], tables };
  const report = { ...disk, memory };
  for (const rest of [[], [5], [[null, [1], [1, 2, 3, "4"]]]]) {
    assertEquals(decodeDiskReport([false, 7, 9, [], ...rest]).memory.tables, []);
  }
  assertEquals(encodeDiskReport(report).slice(0, 2), encodeDiskReport(disk));
  assertEquals(decodeDiskReport(encodeDiskReport(report)), report);
  assertEquals(decodeDiskReport([false, 7]), disk);
  assertEquals(decodeDiskReport([false, 7, -1, []]), disk);
});

Deno.test("the manual's table of sizes is at most a twentieth below the real shares", () => {
  const page = Deno.readTextFileSync(new URL("../../docs/production.md", import.meta.url));
  const rows = page.split("\n").filter((line) => /^\| \d/.test(line));
  assertEquals(rows.length, 4);
  for (const row of rows) {
    const [bytes, ...stated] = row.split("|").slice(1, -1)
      .map((cell) => parseSize(cell.replaceAll(/[ ,]/g, "")));
    const budget = new MemoryBudget(bytes);
    const real = [
      budget.shareBytes("results"),
      budget.shareBytes("job_records"),
      budget.shareBytes("job_states") / SPAN_BYTES,
      budget.shareBytes("job_ids") / ITEM_BYTES.jobId,
      Math.min(budget.shareBytes("store"), CLUSTER_STORE_BYTES),
    ];
    assert(real.every((value, at) => stated[at] <= value && stated[at] >= 0.95 * value), row);
  }
});
