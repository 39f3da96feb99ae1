/** This module reads the environment of the application that uses the library. */

import { hostname } from "node:os";
import process from "node:process";

interface DenoRuntime {
  readonly env: { get(name: string): string | undefined };
  readonly permissions: {
    querySync(
      permission: { name: "env"; variable: string } | { name: "sys"; kind: "hostname" },
    ): { readonly state: string };
  };
}

/** A variable that Deno may not read counts as unset, because reading it would prompt or throw. */
export function environmentVariable(name: string): string | undefined {
  const { Deno: deno } = globalThis as { Deno?: DenoRuntime };
  if (deno === undefined) return process.env[name];
  const { state } = deno.permissions.querySync({ name: "env", variable: name });
  return state === "granted" ? deno.env.get(name) : undefined;
}

/** Names this process for operators, as `web-1:4711`. Deno may forbid reading the host's name. */
export function processLabel(): string {
  const { Deno: deno } = globalThis as { Deno?: DenoRuntime };
  const { state = "granted" } = deno?.permissions.querySync({ name: "sys", kind: "hostname" }) ??
    {};
  return `${state === "granted" ? hostname() : "unknown-host"}:${process.pid}`;
}
