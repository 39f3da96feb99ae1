/** This module reads the environment of the application that uses the library. */

import process from "node:process";

interface DenoRuntime {
  readonly permissions: {
    querySync(permission: { name: "env"; variable: string }): { readonly state: string };
  };
}

/** A variable that Deno may not read counts as unset, because reading it would prompt or throw. */
export function environmentVariable(name: string): string | undefined {
  const { Deno: deno } = globalThis as { Deno?: DenoRuntime };
  const state = deno?.permissions.querySync({ name: "env", variable: name }).state ?? "granted";
  return state === "granted" ? process.env[name] : undefined;
}
