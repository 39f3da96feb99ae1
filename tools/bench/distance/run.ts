/**
 * This benchmark (`deno task bench distance [FOLDER]`) measures both libraries behind slow links, with
 * TLS and a token. FOLDER is a checkout of an earlier release with its `dist/trilog`. The benchmark
 * then also measures that release, alone and with this one, and only prints its table.
 */

import { join, resolve } from "@std/path";
import { ignoreBecause } from "../../../lib/base/async/ignored_failures.ts";
import { freeAddress, type Harness, ROOT, withHarness } from "../../harness/harness.ts";
import { pythonWithTools } from "../../harness/python_tools.ts";
import { report } from "../figures.ts";
import { Relay } from "./relay.ts";

/** A case that takes longer is reported as unfinished. */
const LIMIT_MS = 60_000;
const START_MS = 120_000;

interface Case {
  readonly title: string;
  readonly kind: "job" | "steps" | "cold";
  readonly mbits: number;
  readonly roundTripMs: number;
  readonly payloadBytes: number;
}

const TRANSFERS: readonly Case[] = [
  { title: "1 MB at 1 Mbit/s", kind: "job", mbits: 1, roundTripMs: 0, payloadBytes: 1e6 },
  { title: "1 MB at 2 Mbit/s", kind: "job", mbits: 2, roundTripMs: 0, payloadBytes: 1e6 },
  {
    title: "two steps of 200 KB at 0.5 Mbit/s",
    kind: "steps",
    mbits: 0.5,
    roundTripMs: 0,
    payloadBytes: 4e5,
  },
];
const COLD_START: Case = {
  title: "round trips to a first job",
  kind: "cold",
  mbits: Infinity,
  roundTripMs: 300,
  payloadBytes: 0,
};

/** One row of the table. */
interface Pairing {
  readonly cells: readonly string[];
  /** The application's command, which ends with the checkout whose library it uses. */
  readonly command: readonly string[];
  readonly server: string;
}

let queueCount = 0;

/** Starts an application, and returns a function that runs its case and returns the table's cell. */
async function prepare(harness: Harness, folder: string, { command, server }: Pairing, one: Case) {
  const relay = new Relay(server, one.roundTripMs);
  harness.defer(() => relay.close());
  const files = [join(folder, "tls", "ca.pem"), join(folder, "client-token")];
  const name = `queue${queueCount += 1}`;
  const application = harness.startCommand(...command, one.kind, name, relay.address, ...files);
  await application.line("stdout", /^ready/, { timeoutMs: START_MS });
  return async (): Promise<string> => {
    relay.bytesPerMs = one.mbits * 125;
    relay.up.bytes = 0;
    await application.write("\n");
    const [, outcome, tookMs] = await application.line("stdout", /^ended/, { timeoutMs: LIMIT_MS })
      .then(
        ({ text }) => text.split(" "),
        ignoreBecause("the table reports it", ["", "unfinished", `${LIMIT_MS}`]),
      );
    const copies = (relay.up.bytes / one.payloadBytes).toFixed(2);
    await application.kill();
    const suffix = outcome === "ok" ? "" : `, ${outcome}`;
    if (one.kind === "cold") return `${Math.floor(Number(tookMs) / one.roundTripMs)}${suffix}`;
    return `${copies} in ${(Number(tookMs) / 1_000).toFixed(0)} s${suffix}`;
  };
}

async function startServer(harness: Harness, folder: string, launcher: readonly string[]) {
  const [address, own] = [freeAddress(), join(folder, "tls", "127.0.0.1")];
  const server = harness.startCommand(
    ...[...launcher, "server", "--listen", address, "--data", harness.temporaryPath("data")],
    ...["--token-file", join(folder, "token"), "--tls-ca", join(folder, "tls", "ca.pem")],
    ...["--tls-cert", `${own}.pem`, "--tls-key", `${own}.key`, "--start-closed=false"],
  );
  await server.line("stderr", /registered/, { timeoutMs: START_MS });
  return address;
}

async function pairingsOf(harness: Harness, folder: string, earlier: string | null) {
  const own = {
    name: "this",
    checkout: ROOT,
    server: await startServer(harness, folder, harness.launcher),
  };
  const pairs = [[own, own]];
  if (earlier !== null) {
    const server = await startServer(harness, folder, [join(earlier, "dist", "trilog")]);
    const old = { name: "earlier", checkout: earlier, server };
    pairs.push([own, old], [old, own], [old, old]);
  }
  const here = import.meta.dirname!;
  const commands = {
    TypeScript: [Deno.execPath(), "run", "-A", "--no-check", join(here, "application.ts")],
    Python: [await pythonWithTools(), "-B", join(here, "application.py")],
  };
  return Object.entries(commands).flatMap(([language, command]) =>
    pairs.map(([library, { name, server }]): Pairing => ({
      cells: [`${language}, ${library.name}`, name],
      command: [...command, library.checkout],
      server,
    }))
  );
}

if (import.meta.main) {
  await withHarness(async (harness) => {
    const earlier = Deno.args.length > 0 ? resolve(Deno.args[0]) : null;
    const folder = harness.temporaryDirectory();
    const [token, clientToken] = [join(folder, "token"), join(folder, "client-token")];
    await harness.runOk(["tls", "init", join(folder, "tls"), "127.0.0.1"]);
    await harness.runOk(["token", "create", "--out", token]);
    await harness.runOk(["token", "client", "--token-file", token, "--out", clientToken]);
    const pairings = await pairingsOf(harness, folder, earlier);
    const prepareRow = (pairing: Pairing, cases: readonly Case[]) =>
      Promise.all(cases.map((one) => prepare(harness, folder, pairing, one)));
    const transfers = [];
    for (const pairing of pairings) transfers.push(await prepareRow(pairing, TRANSFERS));
    // The transfers run at the same time, because each has its own link and mostly waits.
    const rows = await Promise.all(transfers.map((runs) => Promise.all(runs.map((run) => run()))));
    const coldStarts = await Promise.all(pairings.map((one) => prepareRow(one, [COLD_START])));
    for (const [at, [run]] of coldStarts.entries()) {
      rows[at] = [...pairings[at].cells, ...rows[at], await run()];
    }
    const titles = [...TRANSFERS, COLD_START].map(({ title }) => title);
    await report(earlier === null ? "distance" : null, ["library", "server", ...titles], rows);
  });
  // The relays may still hold the bytes of applications that have been ended.
  Deno.exit(0);
}
