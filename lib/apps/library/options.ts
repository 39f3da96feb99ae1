/** This module checks the options that a user passes, who may have no type checker. */

import { TrilogError } from "../../base/errors.ts";
import { isValidName, NAME_RULE } from "../../base/limits.ts";
import { parseAddress } from "../../consensus/net/addresses/address.ts";
import type { Machine } from "./machine.ts";
import type { CallOptions, NodeOptions, RestoreOptions } from "./types.ts";

const NODE_OPTIONS: readonly (keyof NodeOptions<Machine>)[] = [
  "name",
  "peers",
  "directory",
  "token",
  "machine",
  "bootstrap",
  "listen",
  "tls",
  "electionTimeoutMs",
  "log",
  "onLeader",
];
const DEFAULT_TIMEOUT_MS = 10_000;
const MAX_TIMEOUT_MS = 86_400_000;
const MIN_ELECTION_TIMEOUT_MS = 100;
const MAX_ID_LENGTH = 256;

function invalid(name: string, reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot use ${name}: ${reason}`);
}

function isRecord(value: unknown): value is object {
  return Object.prototype.toString.call(value) === "[object Object]";
}

function isText(value: unknown): value is string {
  return typeof value === "string" && value.trim() !== "";
}

function requireKnown(options: unknown, known: readonly string[]): void {
  if (!isRecord(options)) throw invalid("the options", "they must be an object");
  for (const name in options) {
    if (!known.includes(name)) {
      throw invalid(`option ${name}`, `the options are ${known.join(", ")}`);
    }
  }
}

function requireDuration(name: string, valueMs: number, minMs: number): void {
  if (typeof valueMs === "number" && valueMs >= minMs && valueMs <= MAX_TIMEOUT_MS) return;
  throw invalid(`option ${name}`, `it must be a number from ${minMs} to ${MAX_TIMEOUT_MS}`);
}

export function requireName(name: string): void {
  if (!isValidName(name)) throw invalid(`the name ${JSON.stringify(name)}`, NAME_RULE);
}

export function requireAddress(owner: string, address: string): void {
  if (typeof address === "string" && parseAddress(address).port > 0) return;
  throw invalid(
    `the address of ${owner}`,
    'it must be a host and a port, such as "127.0.0.1:7101"',
  );
}

export function checkNodeOptions(options: NodeOptions<Machine>): void {
  requireKnown(options, NODE_OPTIONS);
  const { name, peers, directory, token, listen, tls, electionTimeoutMs } = options;
  if (!isRecord(peers)) {
    throw invalid("option peers", 'it must be an object such as { a: "127.0.0.1:7101" }');
  }
  for (const [peer, address] of Object.entries(peers)) {
    requireName(peer);
    requireAddress(peer, address);
  }
  const names = Object.keys(peers);
  if (new Set(Object.values(peers)).size < names.length) {
    throw invalid("option peers", "two members have the same address");
  }
  if (!names.includes(name)) {
    throw invalid(
      "option name",
      `it is ${JSON.stringify(name)}, but must be one of the peers: ${names.join(", ")}`,
    );
  }
  if (!isText(directory)) throw invalid("option directory", "it must be the path of a folder");
  if (!isText(token)) {
    throw invalid("option token", "it must be a text. Give all members the same long, random one");
  }
  if (typeof options.machine !== "function") {
    throw invalid("option machine", "it must be a function such as () => new Bank()");
  }
  for (const callback of ["log", "onLeader"] as const) {
    if (!["undefined", "function"].includes(typeof options[callback])) {
      throw invalid(`option ${callback}`, "it must be a function");
    }
  }
  if (!["undefined", "boolean"].includes(typeof options.bootstrap)) {
    throw invalid("option bootstrap", "it must be true or false");
  }
  if (listen !== undefined) requireAddress("option listen", listen);
  if (electionTimeoutMs !== undefined) {
    requireDuration("electionTimeoutMs", electionTimeoutMs, MIN_ELECTION_TIMEOUT_MS);
  }
  if (tls !== undefined && !isRecord(tls)) {
    throw invalid("option tls", "it must be an object with ca, cert and key");
  }
}

export function requireFile(file: string): void {
  if (!isText(file)) throw invalid("the backup's file", "it must be a path");
}

export function checkRestoreOptions(options: RestoreOptions): void {
  requireKnown(options, ["name", "address", "directory", "machine"]);
  const { name, address, directory, machine } = options;
  requireName(name);
  requireAddress(name, address);
  if (!isText(directory)) throw invalid("option directory", "it must be the path of a folder");
  if (typeof machine !== "function") {
    throw invalid("option machine", "it must be a function such as () => new Bank()");
  }
}

export function pemText(name: string, pem: string | Uint8Array): string {
  const text = ArrayBuffer.isView(pem) ? new TextDecoder().decode(pem) : pem;
  if (typeof text === "string" && text.includes("-----BEGIN ")) return text.replace(/^\uFEFF/, "");
  throw invalid(`option tls.${name}`, "it must be the content of a PEM file, and not its path");
}

/** Returns the timeout of a call that also takes the options `others`. */
export function timeoutOf(options: CallOptions | undefined, ...others: string[]): number {
  if (options === undefined) return DEFAULT_TIMEOUT_MS;
  requireKnown(options, [...others, "timeoutMs"]);
  const { timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  requireDuration("timeoutMs", timeoutMs, 1);
  return Math.ceil(timeoutMs);
}

export function idOf(id: string | undefined): string | null {
  if (id === undefined) return null;
  if (typeof id === "string" && id.length > 0 && id.length <= MAX_ID_LENGTH) return id;
  throw invalid("option id", `it must be a text of 1 to ${MAX_ID_LENGTH} characters`);
}
