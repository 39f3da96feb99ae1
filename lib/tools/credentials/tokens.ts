/** Prints a new token for a cluster, or the one for its clients. */

import { hexOf } from "../../base/bytes.ts";
import { randomBytes } from "../../base/system_random.ts";
import { clientToken } from "../../consensus/net/keys.ts";
import type { Invocation } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { readToken } from "./secrets.ts";

const TOKEN_BYTES = 32;

export async function printNewToken({ terminal }: Invocation): Promise<number> {
  await terminal.print(hexOf(randomBytes(TOKEN_BYTES)));
  return exitStatus.done;
}

export async function printClientToken(
  { flags, terminal }: Invocation<{ readonly tokenFile: string }>,
): Promise<number> {
  await terminal.print(clientToken(readToken(flags)));
  return exitStatus.done;
}
