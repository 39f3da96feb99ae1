/**
 * This module implements `trilog lab`, which serves the lab's page on localhost or writes it to a
 * file.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Invocation } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { systemErrorReason } from "../../terminal/system_errors.ts";
import { printError } from "../../terminal/terminal.ts";
import { pageParts } from "./deno_page.ts";
import { pageHtml } from "./page_html.ts";

interface ServeLabFlags {
  readonly port: number;
  readonly export: string | undefined;
}

export async function serveLab(
  { flags, terminal, signal, json }: Invocation<ServeLabFlags>,
): Promise<number> {
  const page = await pageHtml(await pageParts());
  if (flags.export !== undefined) {
    await Deno.writeTextFile(flags.export, page);
    printError(terminal, `${flags.export}: open it in a browser`);
    return exitStatus.done;
  }
  const server = serve(page, flags.port, signal);
  const url = `http://127.0.0.1:${server.addr.port}/`;
  await terminal.print(json ? JSON.stringify({ url }) : `the lab is at ${url}`);
  await server.finished;
  return exitStatus.done;
}

/** Serves the page at `/`. The page is self-contained, so every other path returns 404. */
function serve(page: string, port: number, signal: AbortSignal) {
  const headers = {
    "content-type": "text/html; charset=utf-8",
    "cache-control": "no-store",
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
  };
  const handler = ({ url }: Request) =>
    new URL(url).pathname === "/"
      ? new Response(page, { headers })
      : new Response("not found\n", { status: 404 });
  try {
    return Deno.serve({ hostname: "127.0.0.1", port, signal, onListen: () => {} }, handler);
  } catch (thrown) {
    const isPortInUse = thrown instanceof Deno.errors.AddrInUse;
    const reason = isPortInUse ? "the address is in use" : systemErrorReason(thrown);
    throw new TrilogError(
      isPortInUse ? "address_in_use" : "invalid_argument",
      `Cannot listen on 127.0.0.1:${port}: ${reason}; choose another port with --port`,
    );
  }
}
