/** A client without the option `bootstrap` reads the environment variables that the command reads. */

import { readFileSync } from "node:fs";
import process from "node:process";
import { TrilogError } from "../base/errors.ts";
import { TlsSockets } from "../consensus/net/tls/tls.ts";
import { CLIENT_OPTIONS, type ClientOptions } from "./client_options.ts";
import { addressesOption } from "./options.ts";

const DEFAULT_BOOTSTRAP = "127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003";
/** The value of `TRILOG_TLS_CA` that selects the CAs which the runtime trusts. */
const SYSTEM = "system";

/** Returns options that have `bootstrap` unchanged, even if its value is invalid. */
export function withEnvironment(options: Partial<ClientOptions>): ClientOptions {
  const isRecord = typeof options === "object" && options !== null && !Array.isArray(options);
  if (!isRecord || "bootstrap" in options) return options as ClientOptions;
  // An unknown option may be a misspelt `bootstrap`, which must not lead to another cluster.
  if (Object.keys(options).some((name) => !(name in CLIENT_OPTIONS))) {
    return options as ClientOptions;
  }
  return { ...options, bootstrap: bootstrapOf(), ...trustOf(options), ...loginOf(options) };
}

function bootstrapOf(): string[] {
  const addresses = process.env.TRILOG_BOOTSTRAP || DEFAULT_BOOTSTRAP;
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

function trustOf({ tlsCa }: Partial<ClientOptions>): Partial<ClientOptions> {
  if (tlsCa !== undefined) return {};
  if (process.env.TRILOG_TLS_CA === SYSTEM) {
    return { sockets: new TlsSockets({ certificateAuthorities: null, certificate: null }) };
  }
  // The text around the certificates may have any encoding.
  const text = fileOf("TRILOG_TLS_CA", { fatal: false });
  return text === null ? {} : { tlsCa: text };
}

/** A user takes precedence over the token, as it does for the command. */
function loginOf(options: Partial<ClientOptions>): Partial<ClientOptions> {
  if (options.token !== undefined) return {};
  const user = options.user ?? process.env.TRILOG_USER;
  if (!user) {
    const token = fileOf("TRILOG_TOKEN_FILE")?.trim();
    return token === undefined ? {} : { token };
  }
  const password = options.password ??
    fileOf("TRILOG_PASSWORD_FILE")?.split(/\r?\n/).find((line) => line.trim() !== "");
  if (password !== undefined) return { user, password };
  const reason = "no password is given. Set TRILOG_PASSWORD_FILE, or pass the option password";
  throw new TrilogError("invalid_argument", `Cannot log in as ${user}: ${reason}`);
}

/** Returns the text of the file that a variable names, or null if the variable is not set. */
function fileOf(variable: string, decoding = { fatal: true }): string | null {
  const path = process.env[variable];
  if (!path) return null;
  const refusal = (reason: string) =>
    new TrilogError("invalid_argument", `Cannot use ${variable}: ${reason}`);
  let text: string;
  try {
    // The decoder drops a byte order mark.
    text = new TextDecoder("utf-8", decoding).decode(readFileSync(path));
  } catch (cause) {
    // The value is not quoted, because a user may have put the secret itself into the variable.
    const code = Object(cause).code ?? Object(cause).name;
    throw refusal(`it must be the path of a readable text file in UTF-8 (${code})`);
  }
  if (text.trim() === "") throw refusal(`the file ${path} is empty`);
  return text;
}
