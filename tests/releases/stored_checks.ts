/**
 * This module declares the tests that open the data that a release has stored. Data directories of
 * every kind, whether stopped cleanly or by kill -9, must give the same responses as they did under
 * the release. make.ts created the directories.
 */

import { assertEquals } from "@std/assert";
import { expandGlobSync } from "@std/fs";
import { join } from "@std/path";
import { make, MemoryPersister, Network } from "trilog/raft";
import * as present from "trilog/client";
import { RUN_FILE } from "../../lib/consensus/storage/directory/layout.ts";
import { eventually, freeAddress, jsonLines, ROOT } from "../../tools/harness/harness.ts";
import {
  LEVEL_10_RELEASE,
  LEVEL_2_RELEASE,
  LEVEL_3_RELEASE,
  LEVEL_4_RELEASE,
  LEVEL_5_RELEASE,
  LEVEL_6_RELEASE,
  LEVEL_7_RELEASE,
  LEVEL_8_RELEASE,
  LEVEL_9_RELEASE,
  PREVIOUS_RELEASE,
  RELEASES,
} from "./builds.ts";
import { answersOfLevel3, assertJobIdIsKnown, assertLevel3Continues } from "./level_3_data.ts";
import { answersOfLevel4, assertLevel4Continues } from "./level_4_data.ts";
import {
  answersOfLevel5,
  assertLevel5Continues,
  assertRequestIsKnown,
  identityOfLevel5,
} from "./level_5_data.ts";
import { answersOfLevel6, assertLevel6Continues } from "./level_6_data.ts";
import {
  answersOfLevel7,
  assertLevel7Continues,
  assertNewReplicasContinue,
  loseUnsyncedFiles,
} from "./level_7_data.ts";
import { answersOfLevel8, assertLevel8Continues } from "./level_8_data.ts";
import { answersOfLevel9, assertLevel9Continues } from "./level_9_data.ts";
import { assertLibrarySnapshotOpens } from "./level_9_library.ts";
import { answersOfLevel10, assertLevel10Continues } from "./level_10_data.ts";
import { type Library, messagesOf } from "./messages.ts";
import { Program } from "./program.ts";
import { readRecord } from "./records.ts";
import { answersOfServer, secretFile, SERVER_TOKEN, STORED_USER } from "./server_data.ts";
import { metricLines } from "./service_surface.ts";
import { unpackInto } from "./stored.ts";
import { assertLogsReplay } from "./stored_logs.ts";

type Json = null | boolean | number | string | Json[] | { readonly [key: string]: Json };

interface Answers {
  readonly messages: Record<string, readonly [from: number, end: number, checksum: string]>;
  readonly groups: readonly { readonly words: readonly string[]; readonly answer: Json }[];
  readonly size: Json;
  /** This is absent for releases before feature level 2, which have no `trilog server`. */
  readonly server?: Json;
  /** This is absent for releases before feature level 3. */
  readonly level3?: Json;
  /** This is absent for releases before feature level 4. */
  readonly level4?: Json;
  /** This is absent for releases before feature level 5. */
  readonly level5?: {
    readonly data: Json;
    readonly identity: Awaited<ReturnType<typeof identityOfLevel5>>;
  };
  /** This is absent for releases before feature level 6. */
  readonly level6?: Json;
  /** This is absent for releases before feature level 7. */
  readonly level7?: Json;
  /** This is absent for releases before feature level 8. */
  readonly level8?: Json;
  /** This is absent for releases before feature level 9. */
  readonly level9?: Json;
  /** This is absent for releases before feature level 10. */
  readonly level10?: Json;
  readonly bank: readonly Json[];
  readonly store: readonly Json[];
}

const program = await Program.load();

function releasesFrom(first: typeof RELEASES[number]): readonly string[] {
  return RELEASES.slice(RELEASES.indexOf(first));
}

/**
 * Returns only the parts of `actual` that `expected` also has, because later releases may add
 * fields.
 */
function projectOnto(actual: Json | undefined, expected: Json): Json | undefined {
  if (Array.isArray(expected) && Array.isArray(actual)) {
    return actual.map((item, at) => at < expected.length ? projectOnto(item, expected[at])! : item);
  }
  const isObject = (value: Json | undefined): value is { readonly [key: string]: Json } =>
    typeof value === "object" && value !== null && !Array.isArray(value);
  if (!isObject(expected) || !isObject(actual)) return actual;
  return Object.fromEntries(
    Object.keys(expected).map((key) => [key, projectOnto(actual[key], expected[key])!]),
  );
}

function assertSame(actual: Json, expected: Json): void {
  assertEquals(projectOnto(actual, expected), expected);
}

function recordedMetrics(): string[] {
  const metrics = readRecord("surface").filter((line) => line.startsWith("metric "));
  assertEquals(metrics.length > 50, true);
  return metrics;
}

/**
 * From level 9 on, a server would notice that its files were copied after the kill, and treat that as a
 * loss of data. Without the record of its last run, it starts as it does after a crash.
 */
function hideCopying(folder: string): void {
  const files = expandGlobSync(`*-{hard,created}/manager/${RUN_FILE}`, { root: folder });
  for (const { path } of [...files]) Deno.removeSync(path);
}

/** Runs a test on a folder with these data directories and files of a release. */
async function withStored(
  release: string,
  names: readonly string[],
  test: (folder: string, answers: Answers) => Promise<void>,
): Promise<void> {
  const folder = Deno.makeTempDirSync({ prefix: "trilog-stored-" });
  const kept = join(ROOT, "tests/releases", release);
  try {
    unpackInto(folder, join(kept, "stored"), names);
    hideCopying(folder);
    await test(folder, JSON.parse(Deno.readTextFileSync(join(kept, "answers.json"))));
    assertEquals((await program.stop()).filter((status) => status !== 0), []);
  } finally {
    await program.stop();
    Deno.removeSync(folder, { recursive: true });
  }
}

/** Starts three managers, of which the first serves HTTP, and three brokers. */
async function startQueue(data: string): Promise<{ bootstrap: string; http: string }> {
  const managers = [1, 2, 3].map((at) => [`m${at}`, freeAddress()]);
  const http = freeAddress();
  const peers = managers.map((pair) => pair.join("=")).join(",");
  const bootstrap = managers.map(([, listen]) => listen).join(",");
  for (const [id, listen] of managers) {
    const own = ["--id", id, "--listen", listen, "--data", join(data, id), "--peers", peers];
    await program.serve(["manager", ...own, ...id === "m1" ? ["--http", http] : []]);
  }
  for (const id of ["b1", "b2", "b3"]) {
    const own = ["--id", id, "--listen", freeAddress(), "--data", join(data, id)];
    await program.serve(["broker", ...own, "--managers", bootstrap]);
  }
  return { bootstrap, http: `http://${http}` };
}

async function runOk(words: readonly string[], input?: string): Promise<string> {
  const { code, stdout, stderr } = await program.run(words, input);
  if (code !== 0) throw new Error(`trilog ${words.join(" ")} ended with ${code}: ${stderr}`);
  return stdout;
}

/** Starts three nodes of the bank or the store, and returns the arguments for a client. */
async function startNodes(app: "atm" | "kv", data: string): Promise<readonly string[]> {
  const numbers = [1, 2, 3];
  const addresses = numbers.map(freeAddress);
  const names = numbers.map((at) => `${app[0]}${at}`);
  const peers = names.map((name, at) => `${name}=${addresses[at]}`).join(",");
  for (const [at, name] of names.entries()) {
    const own = ["--id", name, "--listen", addresses[at], "--data", join(data, name)];
    const serve = app === "atm" ? ["--serve"] : [];
    await program.serve([app, ...own, "--peers", peers, ...serve]);
  }
  return [app, "--connect", addresses.join(",")];
}

/** Removes the keys that have expired since the responses were recorded. */
function withoutExpiredKeys(answers: readonly Json[]): Json {
  const [{ entries, ...rest }] = answers as readonly [{ readonly entries: Json[] }];
  const nowMs = Date.now();
  return {
    ...rest,
    entries: entries.filter((entry) => {
      const { expiresAt } = entry as { readonly expiresAt?: string };
      return expiresAt === undefined || Date.parse(expiresAt) > nowMs;
    }),
  };
}

function declareQueueTest(release: string, end: string, how: string): void {
  Deno.test(`the queue of ${release} opens, ${how}`, async () => {
    await withStored(release, [`queue-${end}`], async (folder, { messages, groups, size }) => {
      const { bootstrap, http } = await startQueue(join(folder, `queue-${end}`));
      // Retry, because clients use the brokers' old addresses until the brokers have registered
      // again.
      const read = () => messagesOf(present as Library, bootstrap, Object.keys(messages));
      const found = await eventually("all messages", read);
      assertEquals(found, messages);
      const at = ["--bootstrap", bootstrap];
      const checkPositions = async () => {
        for (const { words, answer } of groups) {
          const text = await eventually("a group", () => runOk([...words, "--json", ...at]));
          assertSame(JSON.parse(text), answer);
        }
        const left = await eventually("a size", async () => {
          const response = await fetch(`${http}/size?topic=web&consumer_id=1`);
          const answer = await response.json();
          return response.status === 503 ? null : answer;
        });
        assertSame(left, size);
      };
      await checkPositions();
      await eventually("the level to rise", () => runOk(["cluster", "level", "--raise", ...at]));
      await eventually("the offsets to leave their partition", async () => {
        if (releasesFrom(LEVEL_2_RELEASE).includes(release)) return true;
        const words = ["--group", "logs/0", "--records"];
        const records = await runOk(["inspect", join(folder, `queue-${end}`, "b1"), ...words]);
        return records.includes("drop_positions");
      }, 120_000);
      await checkPositions();
      await runOk(["produce", "logs", "--bootstrap", bootstrap], "one more\n");
      if (release !== PREVIOUS_RELEASE) return;
      await eventually("all metrics", async () => {
        const present = new Set(await metricLines(http));
        assertEquals(recordedMetrics().filter((line) => !present.has(line)), []);
        return true;
      });
    });
  });
}

function declareApplicationTest(release: string, end: string, how: string): void {
  Deno.test(`the bank and the store of ${release} open, ${how}`, async () => {
    await withStored(release, [`atm-${end}`, `kv-${end}`], async (folder, { bank, store }) => {
      const atm = await startNodes("atm", join(folder, `atm-${end}`));
      const kv = await startNodes("kv", join(folder, `kv-${end}`));
      const questions = "accounts\nhistory acc1\nhistory acc2\n";
      await eventually("a leader", () => runOk(atm, "accounts\n"));
      await eventually("a leader", () => runOk(kv, "list\n"));
      assertSame(jsonLines(await runOk([...atm, "--json"], questions)), bank as Json[]);
      assertSame(
        withoutExpiredKeys(jsonLines(await runOk([...kv, "--json"], "list\n"))),
        withoutExpiredKeys(store),
      );
      // The release already applied this request, so it must have no effect.
      await runOk(atm, "deposit acc2 7 --request-id once-1\n");
      assertSame(jsonLines(await runOk([...atm, "--json"], questions)), bank as Json[]);
      await runOk(kv, "set after upgrade\n");
    });
  });
}

function declareProgramTests(release: string): void {
  Deno.test(`programs that use trilog/raft read the data that they stored with ${release}`, async () => {
    await withStored(release, ["raft"], async (folder) => {
      const applied = [0, 1, 2].map(() => [] as string[]);
      const network = new Network();
      const servers = applied.map((texts, me) => {
        const read = (name: string) => Deno.readFileSync(join(folder, "raft", `${name}${me}`));
        const persister = new MemoryPersister();
        persister.replace(read("state"), read("snapshot"));
        const peers = applied.map((_, to) => network.end(`${me}`, `${to}`));
        const server = make(peers, me, persister, (message) => {
          const bytes = message.kind === "command" ? message.command : message.snapshot;
          texts.push(new TextDecoder().decode(bytes));
        });
        network.serve(`${me}`, (request) => server.handle(request));
        return server;
      });
      const command = new TextEncoder().encode("command 41");
      await eventually("a leader", () => servers.find((server) => server.start(command).isLeader));
      const all = ["20 commands", ...Array.from({ length: 21 }, (_, at) => `command ${at + 21}`)];
      await eventually("all commands", () => applied.every(({ length }) => length === 22));
      for (const server of servers) server.kill();
      for (const texts of applied) assertEquals(texts, all);
    });
  });

  Deno.test(`the backup of ${release} is restored into a new cluster`, async () => {
    await withStored(release, ["backup"], async (folder, { messages }) => {
      const { bootstrap } = await startQueue(join(folder, "new"));
      const cluster = ["--bootstrap", bootstrap];
      const restore = ["cluster", "restore", join(folder, "backup"), ...cluster];
      await eventually("three brokers", () => runOk(restore));
      const read = () => messagesOf(present as Library, bootstrap, Object.keys(messages));
      const found = await eventually("all messages", read);
      const sums = (all: Answers["messages"]) =>
        Object.values(all).map(([, , checksum]) => checksum);
      assertEquals(sums(found), sums(messages));
      const consume = ["consume", "orders", "--max", "3"];
      assertEquals((await runOk([...consume, ...cluster])).split("\n").length, 4);
    });
  });
}

/** Starts a `trilog server` on a directory; returns a function that runs commands against it. */
async function startServer(folder: string, data: string) {
  const address = freeAddress();
  const token = ["--token-file", secretFile(folder, "token", SERVER_TOKEN)];
  const flags = ["--listen", address, "--data", join(folder, data), "--no-start-closed"];
  await program.serve(["server", ...flags, ...token]);
  const login = ["--user", STORED_USER.name, "--password-file"];
  login.push(secretFile(folder, "password", STORED_USER.password));
  return {
    address,
    run: (words: readonly string[]) => runOk([...words, "--bootstrap", address, ...token]),
    asUser: (words: readonly string[]) => runOk([...words, "--bootstrap", address, ...login]),
  };
}

function declareLevel2Tests(release: string): void {
  for (const data of ["server-clean", "server-hard"]) {
    Deno.test(`the transactions, jobs, compacted topic and users in ${data} of ${release} open`, async () => {
      await withStored(release, [data], async (folder, { server }) => {
        const { run, asUser } = await startServer(folder, data);
        assertEquals<unknown>(await eventually("the server", () => answersOfServer(run)), server);
        await eventually("the level to rise", () => run(["cluster", "level", "--raise"]));
        assertEquals<unknown>(await answersOfServer(run), server);
        assertEquals(await asUser(["consume", "paid"]), "first\nsecond\n");
      });
    });
  }

  Deno.test(`recover prepares a copy of the running server of ${release}`, async () => {
    await withStored(release, ["server-hard"], async (folder) => {
      await runOk(["recover", join(folder, "server-hard"), "--accept-loss"]);
      const { asUser } = await startServer(folder, "server-hard");
      const paid = await eventually("the server", () => asUser(["consume", "paid"]));
      assertEquals(paid, "first\nsecond\n");
    });
  });

  Deno.test(`the transactions, jobs, compacted topic and users in a backup of ${release} are restored`, async () => {
    await withStored(release, ["server-backup"], async (folder, { server }) => {
      const { run, asUser } = await startServer(folder, "new");
      await eventually(
        "the restore",
        () => run(["cluster", "restore", join(folder, "server-backup")]),
      );
      assertEquals<unknown>(await answersOfServer(run), server);
      assertEquals(await asUser(["consume", "paid"]), "first\nsecond\n");
    });
  });
}

/** Removes the revisions of keys that expire, because a restore renews them to void lock tokens. */
function withoutLockTokens(answers: Json): Json {
  const { entries, ...rest } = answers as { readonly entries: Record<string, Json>[] };
  return {
    ...rest,
    entries: entries.map(({ revision, ...entry }) =>
      entry.expiresAt ? entry : { ...entry, revision }
    ),
  };
}

/** Starts a `trilog server` without a token on a directory, or restores a backup into a new one. */
async function openWithoutLogin(folder: string, source: string) {
  const [address, isBackup] = [freeAddress(), source.endsWith("backup")];
  const data = join(folder, isBackup ? "new" : source);
  await program.serve(["server", "--listen", address, "--data", data]);
  const run = (words: readonly string[], input?: string) =>
    runOk([...words, "--bootstrap", address], input);
  if (isBackup) {
    await eventually("the restore", () => run(["cluster", "restore", join(folder, source)]));
  }
  return { address, run, isBackup };
}

function declareLevel3Tests(release: string): void {
  for (const source of ["level-3-clean", "level-3-hard", "level-3-backup"]) {
    Deno.test(`the jobs, schedules, keys, SQS queues and large message in ${source} of ${release} open`, async () => {
      await withStored(release, [source], async (folder, { level3 }) => {
        const { address, run, isBackup } = await openWithoutLogin(folder, source);
        const answers = await eventually("the server", () => answersOfLevel3(run, address));
        assertSame(answers as Json, isBackup ? withoutLockTokens(level3!) : level3!);
        await assertLevel3Continues(run, address);
        if (!isBackup) await assertJobIdIsKnown(run);
      });
    });
  }
}

function declareLevel4Tests(release: string): void {
  for (const source of ["level-4-clean", "level-4-hard", "level-4-backup"]) {
    Deno.test(`the results, steps, waits and children in ${source} of ${release} open`, async () => {
      await withStored(release, [source], async (folder, { level4 }) => {
        const isBackup = source.endsWith("backup");
        const { address, run, asUser } = await startServer(folder, isBackup ? "new" : source);
        if (isBackup) {
          await eventually("the restore", () => run(["cluster", "restore", join(folder, source)]));
        }
        assertSame(await eventually("the server", () => answersOfLevel4(run)) as Json, level4!);
        await asUser(["job", "wait", "orders", "--id", "finishes"]);
        await assertLevel4Continues(run, address);
      });
    });
  }
}

function declareReplayTest(release: string, level: number): void {
  Deno.test(`the generated logs of level ${level} that ${release} has stored are replayed`, () =>
    withStored(release, [`level-${level}-logs`], (folder) => {
      const logs = Deno.readFileSync(join(folder, `level-${level}-logs`));
      return Promise.resolve(assertLogsReplay(logs));
    }));
}

function declareLevel5Tests(release: string): void {
  for (const source of ["level-5-clean", "level-5-hard", "level-5-backup"]) {
    Deno.test(`the keys, histories, children and backup routine in ${source} of ${release} open`, async () => {
      await withStored(release, [source], async (folder, { level5 }) => {
        const { address, run, isBackup } = await openWithoutLogin(folder, source);
        const answers = await eventually("the server", () => answersOfLevel5(run, address));
        assertSame(answers as Json, level5!.data);
        const [identity, stored] = [await identityOfLevel5(run, address), level5!.identity];
        if (isBackup) {
          const { restoredFrom, topic } = identity.origin;
          assertEquals([restoredFrom, topic.clusterId], Array(2).fill(stored.origin.clusterId));
        } else {
          assertSame(identity, stored);
          await assertRequestIsKnown(address);
        }
        await assertLevel5Continues(run, address);
      });
    });
  }
  declareReplayTest(release, 5);
}

function declareLevel6Tests(release: string): void {
  for (const source of ["level-6-clean", "level-6-hard", "level-6-backup"]) {
    Deno.test(`the job ids, offsets, reruns and repairable children in ${source} of ${release} open`, async () => {
      await withStored(release, [source], async (folder, { level6 }) => {
        const { address, run, isBackup } = await openWithoutLogin(folder, source);
        const answers = await eventually("the server", () => answersOfLevel6(run, address));
        assertSame(answers as Json, level6!);
        await assertLevel6Continues(address, isBackup);
      });
    });
  }

  Deno.test(`the closed cluster of ${release} stays closed until it is opened`, async () => {
    await withStored(release, ["level-6-closed"], async (folder) => {
      const { run } = await openWithoutLogin(folder, "level-6-closed");
      const opened = await eventually("the server", () => run(["cluster", "open", "--json"]));
      assertSame(JSON.parse(opened), { wasClosed: true });
    });
  });
  declareReplayTest(release, 6);
}

function declareLevel7Tests(release: string): void {
  for (const source of ["level-7-clean", "level-7-hard", "level-7-backup"]) {
    Deno.test(`the workflows, reruns and merged jobs in ${source} of ${release} finish`, async () => {
      await withStored(release, [source], async (folder, { level7 }) => {
        const { address, run } = await openWithoutLogin(folder, source);
        const answers = await eventually("the server", () => answersOfLevel7(run, address));
        assertSame(answers as Json, level7!);
        await assertLevel7Continues(run, address);
      });
    });
  }

  Deno.test(`the jobs in replicas that only a creation record of ${release} holds finish`, async () => {
    await withStored(release, ["level-7-created"], async (folder) => {
      loseUnsyncedFiles(join(folder, "level-7-created"));
      const { address, run } = await openWithoutLogin(folder, "level-7-created");
      await eventually("the server", () => run(["topic", "describe", "created"]));
      await assertNewReplicasContinue(address);
    });
  });
  declareReplayTest(release, 7);
}

function declareLevel8Tests(release: string): void {
  for (const source of ["level-8-clean", "level-8-hard", "level-8-backup"]) {
    Deno.test(`the versioned workflows and old batches in ${source} of ${release} open`, async () => {
      await withStored(release, [source], async (folder, { level8 }) => {
        const { address, run, isBackup } = await openWithoutLogin(folder, source);
        const answers = await eventually("the server", () => answersOfLevel8(run, address));
        assertSame(answers as Json, level8!);
        await assertLevel8Continues(run, address, isBackup);
      });
    });
  }
  declareReplayTest(release, 8);
}

function declareLevel9Tests(release: string): void {
  for (const source of ["level-9-clean", "level-9-hard", "level-9-backup"]) {
    Deno.test(`the large values, closed waits and jumped offsets in ${source} of ${release} open`, async () => {
      await withStored(release, [source], async (folder, { level9 }) => {
        const { address, run, isBackup } = await openWithoutLogin(folder, source);
        const answers = await eventually("the server", () => answersOfLevel9(run, address));
        assertSame(answers as Json, level9!);
        await assertLevel9Continues(address, isBackup);
      });
    });
  }

  Deno.test(`a snapshot of trilog/raft of ${release} keeps the values that JSON would change`, () =>
    withStored(
      release,
      ["level-9-library"],
      (folder) => assertLibrarySnapshotOpens(join(folder, "level-9-library")),
    ));
  declareReplayTest(release, 9);
}

function declareLevel10Tests(release: string): void {
  for (const source of ["level-10-clean", "level-10-hard", "level-10-backup"]) {
    Deno.test(`the singleton jobs and queued signals in ${source} of ${release} finish`, async () => {
      await withStored(release, [source], async (folder, { level10 }) => {
        const { address, run } = await openWithoutLogin(folder, source);
        const answers = await eventually("the server", () => answersOfLevel10(run, address));
        assertSame(answers as Json, level10!);
        await assertLevel10Continues(address);
      });
    });
  }
  declareReplayTest(release, 10);
}

export function declareStoredDataTests(release: string): void {
  declareBasicDataTests(release);
  declareLaterLevelTests(release);
}

/** Covers the features up to level 3. */
export function declareBasicDataTests(release: string): void {
  for (const [end, how] of [["clean", "stopped"], ["hard", "killed"]]) {
    declareQueueTest(release, end, how);
    declareApplicationTest(release, end, how);
  }
  declareProgramTests(release);
  if (releasesFrom(LEVEL_2_RELEASE).includes(release)) declareLevel2Tests(release);
  if (releasesFrom(LEVEL_3_RELEASE).includes(release)) declareLevel3Tests(release);
}

export function declareLaterLevelTests(release: string): void {
  if (releasesFrom(LEVEL_4_RELEASE).includes(release)) declareLevel4Tests(release);
  if (releasesFrom(LEVEL_5_RELEASE).includes(release)) declareLevel5Tests(release);
  if (releasesFrom(LEVEL_6_RELEASE).includes(release)) declareLevel6Tests(release);
  if (releasesFrom(LEVEL_7_RELEASE).includes(release)) declareLevel7Tests(release);
  if (releasesFrom(LEVEL_8_RELEASE).includes(release)) declareLevel8Tests(release);
  if (releasesFrom(LEVEL_9_RELEASE).includes(release)) declareLevel9Tests(release);
  if (releasesFrom(LEVEL_10_RELEASE).includes(release)) declareLevel10Tests(release);
}
