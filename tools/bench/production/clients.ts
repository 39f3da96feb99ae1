/**
 * This benchmark (`deno task bench clients [FOLDER...]`) prints the median wait of a job or message
 * on one server, with TLS and without, for every client that is installed. Each folder is another
 * checkout with a compiled dist/trilog. It writes no file.
 *
 *     --only CLIENT,...   any of node, deno, python, asyncio, http, sqs and kafka (default: all)
 *     --rounds N          the number of rounds of 0.2 s on each server (default 10)
 */

import { parseArgs } from "@std/cli/parse-args";
import { comparedBuilds } from "../checkouts.ts";
import { refuse, report } from "../figures.ts";
import { type ClientKind, CLIENTS, measureClients } from "./one_server.ts";

const NAMES = Object.keys(CLIENTS);

const flags = parseArgs(Deno.args, {
  string: ["only", "rounds", "_"],
  default: { only: NAMES.join(), rounds: "10" },
  unknown: (word: string) => !word.startsWith("-") || refuse(`there is no option ${word}`),
});
const [names, rounds] = [String(flags.only).split(","), Number(flags.rounds)];
if (names.some((name) => !NAMES.includes(name))) refuse(`--only takes ${NAMES.join(", ")}`);
if (!Number.isInteger(rounds) || rounds < 1) refuse("--rounds takes a whole number from 1");
const clients: ClientKind[] = [];
for (const name of names) if (await CLIENTS[name].command() !== null) clients.push(CLIENTS[name]);

for (const build of await comparedBuilds(flags._.map(String))) {
  const rows = (await measureClients(build, clients, rounds)).map(({ plainMs, tlsMs }, at) => [
    clients[at].title,
    ...[plainMs, tlsMs, tlsMs / plainMs].map((figure) => figure.toFixed(2)),
  ]);
  await report(
    null,
    [`${build.title}: median latency, ms`, "without TLS", "with TLS", "ratio"],
    rows,
  );
  console.log();
}
console.log("The target is a ratio of at most 1.25.");
