/**
 * A client takes each connection setting from its option, and otherwise from the environment variable
 * that the command reads. An option overrides only its own variable, and an empty one means none.
 */

import { readFileSync } from "node:fs";
import process from "node:process";
import { DEFAULT_BOOTSTRAP } from "../base/default_bootstrap.ts";
import { TrilogError } from "../base/errors.ts";
import { markedEncoding } from "../base/text/text_encoding.ts";
import { TlsSockets } from "../consensus/net/tls/tls.ts";
import { CLIENT_OPTIONS, type ClientOptions } from "./client_options.ts";
import { addressesOption } from "./options.ts";
import { environmentVariable } from "./system_environment.ts";

type Options = Partial<ClientOptions>;
type Environment = (variable: string) => string | undefined;
type StoreSettings = Pick<Options, "token" | "tlsCa" | "credential" | "sockets">;

/** The value of `TRILOG_TLS_CA` that selects the CAs which the runtime trusts. */
const SYSTEM = "system";

/** An option `bootstrap` is kept even if its value is invalid, so that the client refuses it. */
export function withEnvironment(options: Options): ClientOptions {
  const isRecord = typeof options === "object" && options !== null && !Array.isArray(options);
  // An unknown option may be a misspelt `bootstrap`, which must not lead to another cluster.
  if (!isRecord || Object.keys(options).some((name) => !(name in CLIENT_OPTIONS))) {
    return options as ClientOptions;
  }
  const hasAddress = "bootstrap" in options;
  // A program without an address relies on its environment, so Deno must ask for the permission.
  const environment: Environment = hasAddress ? environmentVariable : (name) => process.env[name];
  const addressed = hasAddress ? options : { ...options, bootstrap: bootstrapOf(environment) };
  if (hasOwnAccess(options)) return addressed as ClientOptions;
  refuseUtf16(options);
  const access = { ...trustOf(options, environment), ...loginOf(options, environment) };
  return { ...addressed, ...access } as ClientOptions;
}

/** The nodes of `trilog kv` have no users, so their clients read only the token and the CA. */
export function withStoreEnvironment<Given extends StoreSettings>(options: Given): Given {
  if (hasOwnAccess(options)) return options;
  refuseUtf16(options);
  const environment = environmentVariable;
  return { ...options, ...trustOf(options, environment), ...tokenOf(options, environment) };
}

/** Commands, servers and simulations bring their own connections. */
function hasOwnAccess({ caller, sockets, credential }: Options): boolean {
  return (caller ?? sockets ?? credential) !== undefined;
}

function bootstrapOf(environment: Environment): string[] {
  const addresses = environment("TRILOG_BOOTSTRAP") || DEFAULT_BOOTSTRAP;
  const bootstrap = addresses.split(",").map((address) => address.trim());
  try {
    addressesOption("bootstrap", bootstrap);
  } catch {
    // The value is not quoted, because a URL may contain a password.
    const reason = "expected HOST:PORT[,HOST:PORT...], such as 127.0.0.1:9001,127.0.0.1:9002";
    throw new TrilogError("invalid_argument", `Cannot use TRILOG_BOOTSTRAP: ${reason}`);
  }
  return bootstrap;
}

function trustOf({ tlsCa }: Options, environment: Environment): Options {
  if (tlsCa !== undefined) return {};
  if (environment("TRILOG_TLS_CA") === SYSTEM) {
    return { sockets: new TlsSockets({ certificateAuthorities: null, certificate: null }) };
  }
  // The text around the certificates may have any encoding.
  const text = fileOf("TRILOG_TLS_CA", environment, { fatal: false });
  return text === null ? {} : { tlsCa: text };
}

/** A user takes precedence over the token's variable, as it does for the command. */
function loginOf(options: Options, environment: Environment): Options {
  const user = options.user ?? (options.token === undefined ? environment("TRILOG_USER") : "");
  if (!user) return tokenOf(options, environment);
  const password = options.password ??
    fileOf("TRILOG_PASSWORD_FILE", environment)?.split(/\r?\n/).find((line) => line.trim() !== "");
  if (password !== undefined) return { user, password };
  const reason = "no password is given. Set TRILOG_PASSWORD_FILE, or pass the option password";
  throw new TrilogError("invalid_argument", `Cannot log in as ${user}: ${reason}`);
}

function tokenOf(options: Options, environment: Environment): Options {
  if (options.token !== undefined) return {};
  const token = fileOf("TRILOG_TOKEN_FILE", environment)?.trim();
  return token === undefined ? {} : { token };
}

/** A file in UTF-16 that a program has read as UTF-8 has a NUL after each character. */
function refuseUtf16(options: Options): void {
  const name = (["token", "password", "tlsCa"] as const)
    .find((name) => String(options[name]).includes("\0"));
  if (name === undefined) return;
  const reason = "it contains NUL characters, as UTF-16 does. Save its file as UTF-8";
  throw new TrilogError("invalid_argument", `Cannot use option ${name}: ${reason}`);
}

/** Returns the text of the file that a variable names, or null if the variable is not set. */
function fileOf(
  variable: string,
  environment: Environment,
  decoding = { fatal: true },
): string | null {
  const path = environment(variable);
  if (!path) return null;
  const refusal = (reason: string) =>
    new TrilogError("invalid_argument", `Cannot use ${variable}: ${reason}`);
  let text: string;
  try {
    const bytes = readFileSync(path);
    // The decoder drops a byte order mark.
    text = new TextDecoder(markedEncoding(bytes) ?? "utf-8", decoding).decode(bytes);
  } catch (cause) {
    // The value is not quoted, because a user may have put the secret itself into the variable.
    const code = Object(cause).code ?? Object(cause).name;
    throw refusal(`it must be the path of a readable text file in UTF-8 (${code})`);
  }
  if (text.includes("\0")) throw refusal(`the file ${path} is not UTF-8 text. Save it as UTF-8`);
  if (text.trim() === "") throw refusal(`the file ${path} is empty`);
  return text;
}
