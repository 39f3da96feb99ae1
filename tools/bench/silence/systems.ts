/** This module starts trilog, NATS and etcd with their probes. All clients use TLS and log in. */

import { join } from "@std/path";
import { pythonWithTools } from "../../harness/python_tools.ts";
import { eventually, ROOT, type RunningProcess } from "../../harness/harness.ts";
import { findProgram, outputOf } from "../../harness/programs.ts";
import type { Build } from "../checkouts.ts";
import { hasGo } from "../peers/go_client.ts";
import { versionOf } from "../peers/peer.ts";
import { BALANCER_ADDRESS, startBalancer } from "./balancer.ts";
import {
  ADDRESSES,
  HOST,
  type Machines,
  peerPortOf,
  portOf,
  type Secrets,
  SERVERS,
  USER,
} from "./machines.ts";

export const PROBES = join(import.meta.dirname!, "probes");
const GO_PROBES = join(ROOT, "dist/peers/silence");
const START_TIMEOUT_MS = 180_000;

export interface System {
  readonly title: string;
  /** Starts the servers, and returns the programs with the probes. */
  start(machines: Machines): Promise<RunningProcess[]>;
}

/** Resolves when the user and the topic of Kafka's probes exist, and any one server may fail. */
export async function startTrilog(machines: Machines, { program }: Build): Promise<void> {
  const { namespace, secrets } = machines;
  const access = ["--token-file", secrets.token, "--tls-ca", secrets.authority];
  await machines.startServers((server, data) => [
    ...[program, "server", "--id", `s${server + 1}`, "--data", data, ...access],
    ...["--listen", ADDRESSES[server], "--join", ADDRESSES.join()],
    ...["--tls-cert", secrets.certificate, "--tls-key", secrets.key],
  ]);
  const run = (...words: string[]) =>
    namespace.runOk([program, ...words, ...access, "--bootstrap", ADDRESSES.join()]);
  await eventually("the cluster to open", () => run("cluster", "open"), START_TIMEOUT_MS);
  await eventually("the cluster", () => run("cluster", "status", "--wait"), START_TIMEOUT_MS);
  await run("user", "add", USER, "--admin", "--new-password-file", secrets.password);
  await run("topic", "create", "stream", "--partitions", "3");
  startBalancer(machines);
}

/** Returns the command that runs a program of the folder `probes` with the library of a build. */
export function withLibraryOf({ folder }: Build, file: string): string[] {
  const flags = ["--quiet", "-A", "--no-check", "--config", join(folder, "deno.json")];
  return [Deno.execPath(), "run", ...flags, join(PROBES, file), folder];
}

/** Like `withLibraryOf`, for Python. `addresses` are those of the servers or of the balancer. */
export async function withPackageOf(
  { folder }: Build,
  file: string,
  addresses: readonly string[],
): Promise<string[]> {
  const variables = [`PYTHONPATH=${join(folder, "python/src")}`, `TRILOG_BOOTSTRAP=${addresses}`];
  return ["env", ...variables, await pythonWithTools(), "-B", join(PROBES, file)];
}

/** Returns the commands of the probes of a build's own clients. */
export async function libraryProbes(build: Build): Promise<string[][]> {
  return [
    withLibraryOf(build, "library.ts"),
    [...await withPackageOf(build, "library.py", ADDRESSES), "Python"],
    [...await withPackageOf(build, "library.py", [BALANCER_ADDRESS]), "balanced"],
  ];
}

export function trilog(build: Build, probes: readonly string[][]): System {
  return {
    title: build.title,
    async start(machines) {
      await startTrilog(machines, build);
      return await Promise.all(probes.map((words) => machines.startClients(...words)));
    },
  };
}

function natsFlags(server: number, data: string, secrets: Secrets): string[] {
  const routes = SERVERS.map((one) => `nats://${HOST}:${peerPortOf(one)}`);
  return [
    ...["-n", `n${server}`, "-a", HOST, "-p", `${portOf(server)}`, "-js", "-sd", data],
    ...["--cluster_name", "c", "--cluster", routes[server], "--routes", routes.join()],
    ...["--tls", "--tlscert", secrets.certificate, "--tlskey", secrets.key],
    ...["--user", USER, "--pass", Deno.readTextFileSync(secrets.password).trim()],
  ];
}

function etcdFlags(server: number, data: string, secrets: Secrets): string[] {
  const own = `https://${ADDRESSES[server]}`;
  const peers = SERVERS.map((one) => `http://${HOST}:${peerPortOf(one)}`);
  return [
    ...["--name", `e${server}`, "--data-dir", data],
    ...["--listen-client-urls", own, "--advertise-client-urls", own],
    ...["--listen-peer-urls", peers[server], "--initial-advertise-peer-urls", peers[server]],
    ...["--initial-cluster", peers.map((url, at) => `e${at}=${url}`).join()],
    ...["--cert-file", secrets.certificate, "--key-file", secrets.key],
    // The logins of new clients would otherwise take the processor from the other systems.
    ...["--bcrypt-cost", "4"],
  ];
}

/** Returns those of NATS and etcd that are installed. `findProgram` names the missing programs. */
export async function installedPeers(): Promise<System[]> {
  const peers = [
    { name: "NATS", program: findProgram("nats-server"), flagsOf: natsFlags },
    { name: "etcd", program: findProgram("etcd"), flagsOf: etcdFlags },
  ].filter(({ program }) => program !== null);
  if (peers.length === 0 || !hasGo()) return [];
  const cwd = join(import.meta.dirname!, "../peers/go");
  await outputOf(["go", "build", "-buildvcs=false", "-o", GO_PROBES, "./silence"], { cwd });
  return peers.map(({ name, program, flagsOf }) => ({
    title: `${name} ${versionOf(program, "--version")}`,
    async start(machines) {
      const { secrets } = machines;
      await machines.startServers((server, data) => [program!, ...flagsOf(server, data, secrets)]);
      return [await machines.startClients(GO_PROBES, name)];
    },
  }));
}
