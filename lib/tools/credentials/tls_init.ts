/** Makes the certificates of a small cluster, and prints their files. */

import type { Invocation } from "../cli/command.ts";
import { printLines } from "../cli/terminal.ts";
import { issue, openAuthority } from "./authority.ts";

interface InitTlsFlags {
  readonly days: number;
}

export async function initTls(
  { args: { dir, hosts }, flags, json, terminal }: Invocation<
    InitTlsFlags,
    { readonly dir: string; readonly hosts: readonly string[] }
  >,
): Promise<number> {
  const authority = await openAuthority(dir);
  const lines: string[] = [];
  for (const host of hosts.length === 0 ? ["localhost"] : hosts) {
    const { cert, key } = await issue(dir, authority, host, flags.days);
    lines.push(json ? JSON.stringify({ host, cert, key }) : `${host}: ${cert}, ${key}`);
  }
  await printLines(terminal, lines);
  return 0;
}
