/**
 * This module reads and creates the tokens and passwords of servers and clients, and checks that
 * other users cannot access them. Servers without `--token-file` use the *local secret*, which is
 * stored in a file. The first such server creates the file, and all servers of the same user on
 * this machine share it.
 */

import { dirname, join } from "@std/path";
import { hexOf } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { privateFiles, writeSecretFile } from "../../base/platform/deno_private_files.ts";
import { STATE_VARIABLES, stateFile } from "../../base/platform/directories.ts";
import { randomBytes } from "../../base/system_random.ts";
import {
  clientToken,
  type Credential,
  isClientToken,
  tokenCredential,
  userCredential,
} from "../../consensus/net/handshake/keys.ts";
import type { securityFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { attempt } from "../../terminal/system_errors.ts";
import { exists, readTextFile } from "../../terminal/deno_text_file.ts";
import type { Invocation } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";

/** The number of random bytes in a generated secret. */
const SECRET_BYTES = 32;

export const TOKEN_ADVICE: string =
  "All machines of a cluster need a copy of the same token file. " +
  "For a new cluster, make one with `trilog token create --out token`";

/** The flags that select a secret. */
export interface SecretFlags extends Partial<FlagValues<typeof securityFlags>> {
  readonly insecure?: boolean;
}

/**
 * Returns a server's secret, which is the token from `--token-file`. Without that flag, a server
 * that listens on a loopback address uses the local secret, and any other server has no secret.
 * Running without a secret requires `--insecure`. Throws `usage`.
 *
 * A server that needs no peers passes `onUnshared`. If the local secret cannot be created, that
 * function gets the reason, and the server gets a random secret that lasts until it stops.
 */
export function serverSecret(
  flags: SecretFlags,
  loopback: boolean,
  onUnshared?: (reason: string) => void,
) {
  const token = readToken(flags);
  if (isClientToken(token)) {
    const reason =
      "it holds the client token; servers need the cluster token from which it was derived";
    throw new TrilogError("usage", `Cannot use token file ${flags.tokenFile}: ${reason}`);
  }
  if (token !== "") return { token, openToClients: false };
  return { token: loopback ? loopbackSecret(onUnshared) : "", openToClients: true };
}

function loopbackSecret(onUnshared?: (reason: string) => void): string {
  let path;
  try {
    path = ensureLocalSecret();
  } catch (cause) {
    if (!(cause instanceof TrilogError)) throw cause;
    const message =
      `${cause.message}. Set XDG_STATE_HOME to a directory of your own, or use --token-file`;
    if (onUnshared === undefined) throw new TrilogError(cause.code, message, { cause });
    onUnshared(message);
    return newSecret();
  }
  return readSecret(path, "secret", {});
}

/**
 * Returns a client's credential. It is a user's password if `--user` is given, the token if
 * `--token-file` is given, and otherwise the local secret.
 */
export function clientCredential(flags: SecretFlags): Credential {
  const { user, passwordFile } = flags;
  if (user !== undefined) {
    if (passwordFile === undefined) throw usage("--user needs --password-file");
    return userCredential(user, secretLine(readPrivate(passwordFile, "password", flags)));
  }
  if (passwordFile !== undefined) throw usage("--password-file needs --user");
  const token = readToken(flags);
  return token === "" ? tokenCredential(readLocalSecret(), false) : tokenCredential(token);
}

/**
 * Returns the token in `--token-file`, or "" if the flag is absent. The whole file is the token.
 * Throws `usage`.
 */
export function readToken(flags: SecretFlags): string {
  const { tokenFile } = flags;
  if (tokenFile === undefined) return "";
  const action = `read token file ${tokenFile}`;
  if (!attempt("usage", action, () => exists(tokenFile))) {
    throw new TrilogError("usage", `Cannot ${action}: no such file or directory. ${TOKEN_ADVICE}`);
  }
  return readPrivate(tokenFile, "token", flags).trim();
}

/**
 * Reads a secret from a private file. The result is its {@link secretLine} without trailing
 * whitespace.
 */
export function readSecret(path: string, description: string, access: SecretFlags): string {
  return secretLine(readPrivate(path, description, access)).trimEnd();
}

/**
 * Returns the first non-blank line, which holds the secret. Later lines may be comments. Trailing
 * whitespace is not significant (see `passwordForms`).
 */
export function secretLine(text: string): string {
  return text.split(/\r?\n/).find((line) => line.trim() !== "") ?? "";
}

/** Returns the text of a file that only its owner may access. */
export function readPrivate(path: string, description: string, { insecure }: SecretFlags): string {
  const text = readTextFile(path, `${description} file ${path}`);
  if (insecure !== true) refuseReadable(path, description);
  if (text.trim() !== "") return text;
  throw new TrilogError("usage", `Cannot use ${description} file ${path}: it is empty`);
}

/** Throws `usage` if anyone other than the owner can access the file. */
export function refuseReadable(path: string, description: string): void {
  const reason = privateFiles().whyReadable(path);
  if (reason === null) return;
  throw new TrilogError("usage", `Cannot use ${description} file ${path}: ${reason}`);
}

/**
 * Throws `usage` if the directory exists and another user could place files or symlinks in it.
 * `description` names its purpose in the message, such as `data`.
 */
export function refuseForeignDirectory(
  path: string,
  { insecure }: SecretFlags,
  description = "data",
): void {
  if (insecure === true || !exists(path)) return;
  const reason = privateFiles().whyWritable(path);
  if (reason === null) return;
  throw new TrilogError("usage", `Cannot use ${description} directory ${path}: ${reason}`);
}

/** Returns the local secret, or "" if it does not exist or cannot be read. */
function readLocalSecret(): string {
  const path = stateFile("secret", (name) => Deno.env.get(name));
  if (path === null) return "";
  try {
    return Deno.readTextFileSync(path).trim();
  } catch {
    return "";
  }
}

/**
 * Returns the path of the local secret, and creates it if necessary. Servers that start
 * concurrently all get the same secret.
 */
function ensureLocalSecret(): string {
  const path = stateFile("secret", (name) => Deno.env.get(name));
  if (path === null) {
    throw usage(`without ${STATE_VARIABLES} servers cannot share a secret`);
  }
  const directory = dirname(path);
  const secret = newSecret();
  const temporary = join(directory, `secret.${secret.slice(0, 16)}.tmp`);
  attempt("usage", `create secret file ${path}`, () => {
    privateFiles().createDirectory(directory);
    if (exists(path)) return;
    // An empty secret file after a power failure would keep every server from starting.
    writeSecretFile(temporary, `${secret}\n`);
    try {
      // Unlike a rename, a link never replaces a file that another server has just created.
      Deno.linkSync(temporary, path);
    } catch (thrown) {
      if (!(thrown instanceof Deno.errors.AlreadyExists)) throw thrown;
    } finally {
      Deno.removeSync(temporary);
    }
  });
  return path;
}

function usage(reason: string): TrilogError {
  return new TrilogError("usage", `Cannot authenticate: ${reason}`);
}

function newSecret(): string {
  return hexOf(randomBytes(SECRET_BYTES));
}

type TokenInvocation<Flags = unknown> = Invocation<Flags & { readonly out: string | undefined }>;

export function printNewToken(invocation: TokenInvocation): Promise<number> {
  return outputToken(newSecret(), invocation);
}

export function printClientToken(
  invocation: TokenInvocation<{ readonly tokenFile: string }>,
): Promise<number> {
  return outputToken(clientToken(readToken(invocation.flags)), invocation);
}

async function outputToken(
  token: string,
  { flags: { out }, terminal }: TokenInvocation,
): Promise<number> {
  if (out === undefined) await terminal.print(token);
  else if (exists(out)) {
    const reason = "it exists. Choose another name, or delete it if no cluster uses it";
    throw new TrilogError("usage", `Cannot create token file ${out}: ${reason}`);
  } else attempt("usage", `create token file ${out}`, () => writeSecretFile(out, `${token}\n`));
  return exitStatus.done;
}
