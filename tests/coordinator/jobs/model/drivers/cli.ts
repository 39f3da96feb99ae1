/**
 * This module drives a work group through the command line. The commands parse their real
 * arguments, and run on the simulated clock and network with a simulated child process.
 */

import { command as consume } from "../../../../../cmd/consume.ts";
import { command as group } from "../../../../../cmd/group.ts";
import { command as job } from "../../../../../cmd/job.ts";
import { command as produce } from "../../../../../cmd/produce.ts";
import { command as schedule } from "../../../../../cmd/schedule.ts";
import { command as work } from "../../../../../cmd/work.ts";
import { textOf, utf8 } from "../../../../../lib/base/encoding/bytes.ts";
import { toTrilogError } from "../../../../../lib/base/errors.ts";
import { withClient } from "../../../../../lib/cli/shared/queue_client.ts";
import type { CommandLauncher } from "../../../../../lib/cli/work/launcher.ts";
import { runWork } from "../../../../../lib/cli/work/work.ts";
import type { Command, Context } from "../../../../../lib/terminal/command.ts";
import { parseCommand, resolveCommand } from "../../../../../lib/terminal/parse.ts";
import { identityFrom } from "../../../../../lib/verify/sim/deployment/machine.ts";
import { FakeTerminal } from "../../../../terminal/fake_terminal.ts";
import type { Answer, Counts, JobRequest, ListedJob, Outcome } from "../model/history.ts";
import {
  answerOfError,
  bodyOf,
  countsIn,
  type Driver,
  type DriverContext,
  type Handler,
  nameIn,
  type Operator,
  REFUSED,
  type Sent,
  type SettingsChange,
  stored,
  type Target,
  TICKS,
  WALL_START_MS,
  type WorkerOptions,
} from "./driver.ts";

// deno-lint-ignore no-explicit-any
type Fields = Record<string, any>;

const COMMANDS: readonly Command[] = [consume, group, job, produce, schedule, work];
const STATUSES = { done: 0, retry: 1, reject: 9, release: 75 } as const;
const REFUSALS: readonly string[] = ["usage", "invalid_argument", "message_too_large"];

interface Surroundings {
  readonly input?: string;
  readonly signal?: AbortSignal;
  readonly handle?: Handler;
}

export class CliDriver implements Driver {
  readonly mayPrefetch = true;

  constructor(private readonly context: DriverContext) {}

  adaptJob(job: JobRequest): JobRequest {
    return job;
  }

  adaptOutcome({ kind, error }: Outcome): Outcome {
    if (kind === "release") return { kind, delayMs: 1_000 };
    return error === undefined ? { kind } : { kind, error };
  }

  /** Runs a command line with `--json`, and returns the objects that it printed. */
  async run(line: string, surroundings: Surroundings = {}): Promise<Fields[]> {
    const { input = "", signal = new AbortController().signal, handle } = surroundings;
    const { program: { clock, random, sockets }, addresses } = this.context;
    const [name, ...words] = line.match(/'.*?'|\S+/g)!.map((word) => word.replaceAll("'", ""));
    const resolved = resolveCommand(COMMANDS.find((command) => command.name === name)!, words);
    const environment = { TRILOG_BOOTSTRAP: addresses.join(",") };
    const terminal = new FakeTerminal({ input: [input], environment });
    const parsed = parseCommand(
      resolved.command,
      ["--json", ...resolved.words],
      (name) => terminal.environment(name),
    );
    const runtime = { clock, random, sockets, newRequestId: () => identityFrom(random) };
    const context = { ...parsed, flags: { ...parsed.flags, runtime }, terminal, signal } as unknown;
    if (handle === undefined) await resolved.command.run!(context as Context);
    else await workWith(context as Parameters<typeof runWork>[0], launcherOf(handle));
    return terminal.stdout.split("\n").filter((text) => text !== "").map((text) =>
      JSON.parse(text)
    );
  }

  async send(job: JobRequest): Promise<Sent> {
    const { id, key, delayMs, ttlMs, priority } = job;
    const flags = flagsOf({
      id,
      delay: duration(delayMs || null),
      ttl: duration(ttlMs),
      priority: priority === "normal" ? null : priority,
    });
    const input = `${JSON.stringify({ key, value: bodyOf(job) })}\n`;
    try {
      const line = `produce ${this.context.names.topic} --input json --timeout 10s ${flags}`;
      const [{ partition, offset, duplicate }] = await this.run(line, { input });
      return {
        ...stored(this.context.names, partition, offset),
        ...duplicate && { result: "duplicate" },
      };
    } catch (thrown) {
      if (REFUSALS.includes(toTrilogError(thrown).code)) return REFUSED;
      throw thrown;
    }
  }

  async work({ concurrency, settings, idleMs, stop }: WorkerOptions, handle: Handler) {
    const flags = flagsOf({
      group: this.context.names.group,
      parallel: concurrency,
      "reject-status": STATUSES.reject,
      idle: duration(idleMs),
    });
    const line = `work ${this.context.names.topic} ${flags} ${
      settingFlags(settings ?? {})
    } -- handler`;
    while (!stop.aborted) {
      try {
        return void await this.run(line, { signal: stop, handle });
      } catch (thrown) {
        // A supervisor restarts a worker that finds no cluster.
        if (!toTrilogError(thrown).retryable && !stop.aborted) throw thrown;
      }
    }
  }

  async counts(): Promise<Record<string, Counts>> {
    const [{ lanes, counts }] = await this.run(`group describe ${this.context.names.group}`);
    const sum = (name: string) =>
      lanes.reduce((total: number, lane: Fields) => total + lane[name], 0);
    const released = { open: sum("open"), running: sum("taken"), uncopied: sum("dead") };
    const dead = await this.run(`group dead ${this.context.names.group}`);
    return {
      "the partitions of group describe": { ...released, lost: sum("lost") },
      "group dead": { uncopied: dead.reduce((total, { from, to }) => total + to - from, 0) },
      "group describe": countsIn(counts),
    };
  }

  lookUp(target: Target, timeoutMs: number): Promise<Answer> {
    const job = "id" in target ? `--id ${target.id}` : target.address;
    return this.run(`job wait ${this.context.names.group} ${job} --timeout ${timeoutMs}ms`).then(
      ([{ state, address, id, result: value }]) => ({ state, address, id, value }),
      answerOfError,
    );
  }

  get operator(): Operator {
    const change = (line: string) =>
      this.run(`job ${line}`).then(([{ jobs }]) => jobs, (thrown) => {
        // The command fails if it does not apply to the one job that it names.
        if (thrown.code === "no_such_job" || /can be retried$/.test(thrown.message)) return 0;
        throw thrown;
      });
    return {
      configure: (settings) =>
        this.run(`group set ${this.context.names.group} ${settingFlags(settings)}`),
      setPaused: (isPaused) =>
        this.run(`group ${isPaused ? "pause" : "resume"} ${this.context.names.group}`),
      act: (kind, target) =>
        change(
          `${kind} ${this.context.names.group} ${
            "id" in target ? `--id ${target.id}` : target.address
          }`,
        ),
      revive: () => change(`retry ${this.context.names.group} --state dead`),
      setSchedule: (name, cron, missed) =>
        this.run(`schedule set ${TICKS} ${name} --cron '${cron}' --missed ${missed}`),
      deleteSchedule: (name) => this.run(`schedule delete ${TICKS} ${name}`),
      list: async () =>
        (await this.run(`job list ${this.context.names.group} --limit 100000`)).map(listedJobOf),
    };
  }
}

function workWith(invocation: Parameters<typeof runWork>[0], launcher: CommandLauncher) {
  const { flags, signal } = invocation;
  return withClient(flags, (client) => runWork(invocation, { client, launcher }), { signal });
}

/** Returns a launcher whose commands call the handler, and exit with the status of its outcome. */
function launcherOf(handle: Handler): CommandLauncher {
  return {
    start({ variables, input, captureBytes, onErrorLine }) {
      const killed = new AbortController();
      let outcome: Outcome = { kind: "done" };
      const output = () => captureBytes === undefined ? undefined : utf8(outcome.value ?? "");
      const handled = handle({
        body: textOf(input),
        address: variables.TRILOG_JOB,
        attempt: Number(variables.TRILOG_ATTEMPT),
        signal: killed.signal,
        progress: (text) => onErrorLine?.(`trilog-progress: ${text}`),
        report(reported) {
          outcome = reported;
          return Promise.resolve("accepted");
        },
      });
      return {
        exited: handled.then(() => ({
          status: STATUSES[outcome.kind],
          signal: null,
          output: output(),
        })),
        errorOutput: () => outcome.error ?? "",
        kill: () => killed.abort(),
      };
    },
  };
}

function listedJobOf(job: Fields): ListedJob {
  const { address, state, attempts, priority, id, readyAtMs } = job;
  return {
    ...{ name: nameIn(job.value), address, state, attempts, priority, id },
    readyAtMs: readyAtMs === null ? null : readyAtMs - WALL_START_MS,
    errors: job.errors.map(({ message }: Fields) => message),
  };
}

function settingFlags({ retries, concurrency, rate, ...times }: SettingsChange): string {
  return flagsOf({
    retries,
    backoff: times.backoffMs && `${times.backoffMs}ms..${times.longestBackoffMs}ms`,
    lease: duration(times.leaseMs),
    timeout: duration(times.timeoutMs),
    concurrency: concurrency === null ? "unlimited" : concurrency,
    rate: rate === null ? "unlimited" : rate && `${rate.limit}/${rate.periodMs}ms`,
  });
}

function flagsOf(values: Readonly<Record<string, string | number | null | undefined>>): string {
  return Object.entries(values).filter(([, value]) => value != null)
    .map(([name, value]) => `--${name} ${value}`).join(" ");
}

function duration(timeMs: number | null | undefined): string | null {
  return timeMs == null ? null : `${timeMs}ms`;
}
