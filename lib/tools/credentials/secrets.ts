/**
 * The secrets of servers and clients: where they are read from, and which other users could read them. A
 * server without `--token-file` shares a secret with the other servers of its user on this machine:
 * a file that the first of them makes.
 */

import { dirname, join } from "node:path";
import { hexOf } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { randomBytes } from "../../base/system_random.ts";
import {
  clientToken,
  type Credential,
  isClientToken,
  tokenCredential,
  userCredential,
} from "../../consensus/net/keys.ts";
import type { securityFlags } from "../cli/common_flags.ts";
import { stateFile } from "../cli/deno_history_file.ts";
import type { FlagValues } from "../cli/flags.ts";
import { attempt } from "../cli/system_errors.ts";
import { exists, readTextFile } from "../cli/deno_text_file.ts";
import type { Invocation } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";

/** Random bytes of a secret that is made here. */
const SECRET_BYTES = 32;
/** Permissions of a file's group and of others. */
const OTHERS = 0o077;
const OTHERS_WRITE = 0o002;

/** What of the flags names a secret. */
export interface SecretFlags extends Partial<FlagValues<typeof securityFlags>> {
  readonly insecure?: boolean;
}

/**
 * The secret of a server: its token; or, on loopback, that of this user on this machine. Beyond
 * loopback `--insecure` alone means that there is none. Throws `usage`.
 */
export function serverSecret(flags: SecretFlags, loopback: boolean) {
  const token = readToken(flags);
  if (isClientToken(token)) {
    const state = "it is for clients; servers need the token that it was made from";
    throw new TrilogError("usage", `Cannot use token file ${flags.tokenFile}: ${state}`);
  }
  if (token !== "") return { token, openToClients: false };
  return { token: loopback ? madeSecret() : "", openToClients: true };
}

/** What a client proves: its user's password, a token, or what it can read on this machine. */
export function clientCredential(flags: SecretFlags): Credential {
  const { user, passwordFile } = flags;
  if (user !== undefined) {
    if (passwordFile === undefined) throw usage("--user needs --password-file");
    return userCredential(user, secretLine(readPrivate(passwordFile, "password", flags)));
  }
  if (passwordFile !== undefined) throw usage("--password-file needs --user");
  const token = readToken(flags);
  return token === "" ? tokenCredential(foundSecret(), false) : tokenCredential(token);
}

/**
 * The token in `--token-file`; "" where there is no such flag. All lines of the file count: servers
 * and clients of older releases read it so. Throws `usage`.
 */
export function readToken(flags: SecretFlags): string {
  const { tokenFile } = flags;
  return tokenFile === undefined ? "" : readPrivate(tokenFile, "token", flags).trim();
}

/** The password in a file for another system: its {@link secretLine} without blanks at the end. */
export function readSecret(path: string, what: string, access: SecretFlags): string {
  return secretLine(readPrivate(path, what, access)).trimEnd();
}

/**
 * The line of a file or a pipe that is the secret: the first that is not empty. Those behind it may
 * be remarks. Blanks at its end do not count (see `passwordForms`).
 */
export function secretLine(text: string): string {
  return text.split(/\r?\n/).find((line) => line.trim() !== "") ?? "";
}

/** A file's text; it must be for its owner's eyes only. */
function readPrivate(path: string, what: string, { insecure }: SecretFlags): string {
  const text = readTextFile(path, `${what} file ${path}`);
  if (insecure !== true) refuseReadable(path, what);
  if (text.trim() !== "") return text;
  throw new TrilogError("usage", `Cannot use ${what} file ${path}: it is empty`);
}

/** Throws `usage` where others than a file's owner may read or write it. */
export function refuseReadable(path: string, what: string): void {
  const { mode } = Deno.statSync(path);
  if (mode === null || (mode & OTHERS) === 0) return;
  const state = `others may read it (chmod 600 ${path})`;
  throw new TrilogError("usage", `Cannot use ${what} file ${path}: ${state}`);
}

/**
 * Throws `usage` for a directory that is there already and in which others may put files of their
 * own, or links that lead elsewhere. `what` it is for, such as `data`.
 */
export function refuseForeignDirectory(
  path: string,
  { insecure }: SecretFlags,
  what = "data",
): void {
  if (insecure === true || !exists(path)) return;
  const { uid, mode } = Deno.statSync(path);
  const refuse = (state: string) =>
    new TrilogError("usage", `Cannot use ${what} directory ${path}: ${state}`);
  if (uid !== null && uid !== 0 && uid !== Deno.uid()) throw refuse("it belongs to another user");
  if (mode !== null && (mode & OTHERS_WRITE) !== 0) {
    throw refuse(`others may write to it (chmod 700 ${path}, or name a directory in it)`);
  }
}

/** This user's secret on this machine; "" where there is none, or where it cannot be read. */
function foundSecret(): string {
  const path = stateFile("secret", (name) => Deno.env.get(name));
  if (path === null) return "";
  try {
    return Deno.readTextFileSync(path).trim();
  } catch {
    return "";
  }
}

/** The same, made where there is none yet. Servers that start at once end up with one secret. */
function madeSecret(): string {
  const path = stateFile("secret", (name) => Deno.env.get(name));
  if (path === null) {
    throw usage("without HOME or XDG_STATE_HOME servers cannot share a secret: use --token-file");
  }
  const directory = dirname(path);
  const secret = newSecret();
  const made = join(directory, `secret.${secret.slice(0, 16)}.tmp`);
  attempt("usage", `make secret file ${path}`, () => {
    Deno.mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (exists(path)) return;
    Deno.writeTextFileSync(made, `${secret}\n`, { createNew: true, mode: 0o600 });
    try {
      syncFile(made);
      // Unlike a rename, a link never replaces what another server has made meanwhile.
      Deno.linkSync(made, path);
    } catch (thrown) {
      if (!(thrown instanceof Deno.errors.AlreadyExists)) throw thrown;
    } finally {
      Deno.removeSync(made);
    }
  });
  return readSecret(path, "secret", {});
}

/** A name that survives a power failure must not be left with an empty file: no server would start. */
function syncFile(path: string): void {
  using file = Deno.openSync(path, { write: true });
  file.syncSync();
}

function usage(state: string): TrilogError {
  return new TrilogError("usage", `Cannot prove anything: ${state}`);
}

function newSecret(): string {
  return hexOf(randomBytes(SECRET_BYTES));
}

export async function printNewToken({ terminal }: Invocation): Promise<number> {
  await terminal.print(newSecret());
  return exitStatus.done;
}

export async function printClientToken(
  { flags, terminal }: Invocation<{ readonly tokenFile: string }>,
): Promise<number> {
  await terminal.print(clientToken(readToken(flags)));
  return exitStatus.done;
}
