/**
 * This script records the behaviour of commands that scripts can rely on in `interface/outcomes.txt`,
 * one item per line. The items are the keys of the `--json` output and the exit statuses, which it
 * finds by running the commands on a small cluster. `SOURCE` is a checkout of the release in which
 * `deno task compile` has run. Its servers use the ports from `PORT` upwards.
 *
 *     deno run -A --no-check tests/releases/outcomes.ts SOURCE PORT
 */

import { join } from "@std/path";
import { eventually, type Harness, withHarness } from "../../tools/harness/harness.ts";
import { type Environment, Findings, type Runner } from "./findings.ts";
import { recordJobCommands } from "./job_outcomes.ts";
import {
  recordAdministration,
  recordProcessCommands,
  recordSecrets,
  type ServedQueue,
  serveQueue,
} from "./operating.ts";
import { writeRecord } from "./records.ts";

const NO_ANSWER = 3;

/** Runs all commands of a build and returns the recorded lines. */
export async function outcomesOf(surroundings: Environment): Promise<string[]> {
  const findings = new Findings(surroundings);
  const silent = Deno.listen({ hostname: "127.0.0.1", port: surroundings.freePort() });
  const closing = closeAll(silent);
  try {
    await Promise.all([
      withoutServer(findings, `127.0.0.1:${(silent.addr as Deno.NetAddr).port}`),
      recordQueue(findings, surroundings),
    ]);
    await recordAdministration(findings, surroundings);
    await recordProcessCommands(findings, surroundings);
    await recordJobCommands(findings, surroundings);
    await recordSecrets(findings, surroundings);
    await recordNode(findings, surroundings, "kv");
    await recordNode(findings, surroundings, "atm");
    await recordFiles(findings, surroundings.folder);
  } finally {
    silent.close();
    await closing;
  }
  return [...findings.lines].sort();
}

/** Simulates a server that does not respond, by closing every connection. */
async function closeAll(listener: Deno.Listener): Promise<void> {
  for await (const connection of listener) connection.close();
}

async function withoutServer(findings: Findings, address: string): Promise<void> {
  const queue = ["--bootstrap", address];
  await Promise.all([
    findings.exit("topic list", "no server", queue),
    findings.exit("cluster status", "no server", queue),
    findings.exit("explain", "no server", queue),
    findings.exit("kv", "no server", ["--connect", address, "--timeout", "1s", "--", "get", "a"]),
  ]);
}

async function recordQueue(findings: Findings, surroundings: Environment): Promise<void> {
  const { runner, folder } = surroundings;
  const queue = await serveQueue(surroundings, ["m1", "m2"], ["b1", "b2", "b3"]);
  const { cluster } = queue;
  try {
    await recordTopics(findings, runner, cluster);
    await recordUsers(findings, runner, folder, cluster);
    await findings.eventually("verify", [join(folder, "b1")]);
    await recordServerLoss(findings, runner, queue);
  } finally {
    await queue.stop();
  }
}

async function recordTopics(
  findings: Findings,
  runner: Runner,
  cluster: readonly string[],
): Promise<void> {
  await eventually("a cluster that is well", async () => {
    return (await runner.run(["cluster", "status", ...cluster])).code === 0;
  });
  await findings.eventually("topic create", ["logs", ...cluster]);
  await findings.json("produce", ["logs", "--key-separator", ":", ...cluster], "a:1\nb:2\nc:3\n");
  await findings.json("consume", ["logs", "--max", "3", ...cluster]);
  await findings.json("consume", ["logs", "--max", "2", "--group", "audit", ...cluster]);
  await findings.json("topic alter", ["logs", "--retention-bytes", "1GiB", ...cluster]);
  await findings.json("topic list", cluster);
  await findings.json("topic describe", ["logs", ...cluster]);
  await findings.eventually("group list", cluster);
  await findings.eventually("group describe", ["audit", ...cluster]);
  const reset = ["audit", "--topic", "logs", "--to", "earliest", ...cluster];
  await findings.eventually("group reset", reset);
  for (const bench of ["produce", "consume", "latency"]) {
    await findings.json(`bench ${bench}`, ["--messages", "10", ...cluster]);
  }
  // Retry, because on a busy machine any check may find a broker late.
  await findings.eventually("cluster status", cluster);
  await findings.eventually("explain", cluster);
  const refused = await findings.exit("topic describe", "refused", ["no", "--json", ...cluster]);
  findings.keys("an error", refused!.stderr);
  await findings.exit("topic create", "refused", ["logs", ...cluster]);
  await findings.exit("topic list", "wrong usage", ["--no-such-flag", ...cluster]);
  await findings.exit("consume", "wrong usage", cluster);
  await findings.exit("produce", "refused", ["no", ...cluster], "a\n");
  await findings.exit("consume", "refused", ["no", ...cluster]);
  await findings.signals("consume", () => ["logs", "--follow", ...cluster]);
  await findings.signals("cluster status", () => ["--watch", ...cluster]);
  await findings.json("topic delete", ["logs", ...cluster]);
  await findings.json("topic create", ["logs", ...cluster]);
}

async function recordUsers(
  findings: Findings,
  runner: Runner,
  folder: string,
  cluster: readonly string[],
): Promise<void> {
  const password = join(folder, "password");
  Deno.writeTextFileSync(password, "a long password\n", { mode: 0o600 });
  const added = ["--new-password-file", password, ...cluster];
  const login = ["--user", "root", "--password-file", password, ...cluster];
  await findings.json("whoami", cluster);
  await findings.json("user add", ["root", "--admin", ...added]);
  // A follower may apply the new user slightly later than the leading manager.
  for (const manager of cluster[1].split(",")) {
    await eventually("the new user", async () => {
      const words = ["whoami", ...login.slice(0, 4), "--bootstrap", manager];
      return (await runner.run(words)).code === 0;
    });
  }
  await findings.json("user add", ["shop", "--new-password-file", password, ...login]);
  await findings.json("grant", ["shop", "consume", "logs", ...login]);
  await findings.json("user password", ["shop", "--new-password-file", password, ...login]);
  await findings.json("user list", login);
  await findings.json("whoami", login);
  await findings.exit("topic create", "no right", ["mine", "--user", "shop", ...login.slice(2)]);
  await findings.json("revoke", ["shop", "consume", "logs", ...login]);
  await findings.json("user remove", ["shop", ...login]);
  await findings.json("user remove", ["root", ...login]);
}

/** Stops the last broker and then one manager, so that the remaining manager has no majority. */
async function recordServerLoss(
  findings: Findings,
  runner: Runner,
  { cluster, managers, brokers }: ServedQueue,
): Promise<void> {
  const look = (end: string) =>
    Promise.all(
      ["cluster status", "explain"].map((command) => findings.exit(command, end, cluster)),
    );
  findings.lines.add(`exit broker, SIGINT: ${await brokers.pop()!.end("SIGINT")}`);
  await eventually("a dead broker", async () => {
    const { stdout } = await runner.run(["cluster", "status", "--json", ...cluster]);
    const { brokers } = JSON.parse(stdout) as { brokers: { alive: boolean }[] };
    return brokers.some(({ alive }) => !alive);
  });
  await eventually("looks that the managers answer", async () => {
    return (await look("a broker is dead")).every((ran) => ran?.code !== NO_ANSWER);
  });
  findings.lines.add(`exit manager, SIGTERM: ${await managers.shift()!.end("SIGTERM")}`);
  await look("no majority");
}

const NODE_COMMANDS = {
  kv: ["set a 1 --ttl 1h", "get a", "cas a 1 2", "list", "delete a"],
  atm: [
    "deposit a 5",
    "deposit b 5",
    "withdraw a 1",
    "balance a",
    "transfer a b 1",
    "accounts",
    "history a",
  ],
} as const;

/** Runs the commands of a single-node store or bank. */
async function recordNode(
  findings: Findings,
  { runner, folder, freePort }: Environment,
  app: "kv" | "atm",
): Promise<void> {
  const listen = `127.0.0.1:${freePort()}`;
  const data = join(folder, app);
  const own = ["--id", "n1", "--listen", listen, "--peers", `n1=${listen}`, "--data", data];
  const serve = app === "atm" ? ["--serve"] : [];
  const node = await runner.start([app, ...own, "--segment-bytes", "16KiB", ...serve]);
  const connect = ["--connect", listen];
  try {
    await eventually("a leader", async () => {
      return (await runner.run([app, ...connect], "status\n")).code === 0;
    });
    const commands = [...NODE_COMMANDS[app], "members", "status"];
    await findings.json(app, connect, `${commands.join("\n")}\n`);
    // Send enough requests to trigger a snapshot.
    await findings.json(`bench ${app}`, ["--messages", "500", ...connect]);
    await findings.exit(app, "refused", connect, app === "kv" ? "get none\n" : "balance none\n");
    await findings.exit(app, "no such command", connect, "no-such-command\n");
    await findings.exit(app, "wrong usage", ["--no-such-flag", ...connect]);
  } finally {
    findings.lines.add(`exit ${app}, SIGTERM: ${await node.end("SIGTERM")}`);
  }
  await findings.json("inspect", ["--records", data]);
  if (app === "atm") return;
  await findings.failing("recover", "without --accept-loss", [data]);
  await findings.json("recover", [data, "--accept-loss"]);
}

async function recordFiles(findings: Findings, folder: string): Promise<void> {
  const history = (read: string) => {
    const path = join(folder, `read-${read}.jsonl`);
    const put = [["invoke", "put", "1"], ["ok", "put", "1"]];
    const events = [...put, ["invoke", "get", null], ["ok", "get", read]];
    const lines = events.map(([type, f, value], time) =>
      JSON.stringify({ process: 0, type, f, key: "a", value, time })
    );
    Deno.writeTextFileSync(path, `${lines.join("\n")}\n`);
    return [path, "--model", "kv"];
  };
  await findings.json("check", history("1"));
  await findings.exit("check", "not linearizable", history("2"));
  await findings.exit("check", "no file", [join(folder, "none"), "--model", "kv"]);
  await findings.exit("verify", "no directory", [join(folder, "none")]);
  await findings.exit("inspect", "no directory", [join(folder, "none")]);
  await findings.exit("check", "out of time", [...history("1"), "--budget", "0s"]);
  await findings.json("sim", ["--seed", "1"]);
}

/** Returns a runner that starts a process of a checkout for each command. */
export function processes(harness: Harness): Runner {
  return {
    run: (words, input) => harness.run(words, input),
    async start(words) {
      const process = harness.start(...words);
      const said = () => process.text("stdout") + process.text("stderr") !== "";
      await eventually(`a word of trilog ${words[0]}`, said);
      return {
        stdout: () => process.text("stdout"),
        end(signal) {
          process.signal(signal);
          return process.status();
        },
      };
    },
  };
}

if (import.meta.main) {
  const source = Deno.realPathSync(Deno.args[0]);
  let next = Number(Deno.args[1]);
  await withHarness(async (harness) => {
    const lines = await outcomesOf({
      runner: processes(harness),
      processes: processes(harness),
      folder: harness.temporaryDirectory(),
      freePort: () => next++,
    });
    writeRecord("outcomes", lines);
  }, join(source, "dist", "trilog"));
  Deno.exit(0);
}
