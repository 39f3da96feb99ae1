/** PURE. This module defines how a command declares its flags, and parses their values. */

import { TrilogError } from "../base/errors.ts";
import { isValidName } from "../base/limits.ts";
import { suggestion } from "../base/text/suggest.ts";
import { formatSize, parseDuration, parseSize, withoutSeparators } from "../base/text/units.ts";

/**
 * The source of shell completions for a value. It is either file names, or one kind of name from
 * the cluster (see `trilog completions --names`).
 */
export type Completion = "file" | NameKind;
export const NAME_KINDS = ["topic", "partition", "group", "broker", "manager"] as const;
export type NameKind = typeof NAME_KINDS[number];

interface FlagBase {
  /** The one-line description shown by `--help`. */
  readonly help: string;
  /** The placeholder for the value in `--help`. The default depends on the flag's type. */
  readonly placeholder?: string;
  /** The default value, written as a user would type it. It is shown in `--help`. */
  readonly default?: string;
  readonly required?: true;
  /** The environment variable that supplies the value if the flag is not given. */
  readonly env?: string;
  /** The key of a flag that is an alternative to this one. If that is typed, `env` is not read. */
  readonly alternative?: string;
  /**
   * The source of shell completions. By default, `path` flags complete file names, and other flags
   * have no completions.
   */
  readonly completion?: Completion;
  /** A flag of similar commands that this one lacks. The error about that flag suggests this one. */
  readonly insteadOf?: string;
}

/**
 * A flag declaration. The type `members` parses `m1=127.0.0.1:9001,m2=...`, `names` parses
 * `b1,b2,b3`, and `list` parses any comma-separated values. A `texts` flag may be repeated, and
 * each occurrence adds one string. A `negatable` flag is turned off with `--no-NAME`, and is
 * undefined if it has no default and is not given.
 */
export type Flag =
  | (FlagBase & {
    readonly type:
      | "string"
      | "duration"
      | "address"
      | "addresses"
      | "members"
      | "name"
      | "names"
      | "list"
      | "texts"
      | "path";
  })
  | (FlagBase & { readonly type: "boolean"; readonly negatable?: true })
  | (FlagBase & { readonly type: "size"; readonly min?: number; readonly max?: number })
  | (FlagBase & { readonly type: "integer"; readonly min?: number; readonly max?: number })
  | (FlagBase & { readonly type: "choice"; readonly choices: readonly string[] });

/** Flag declarations, keyed by camelCase name. The key `basePort` declares `--base-port`. */
export type Flags = Readonly<Record<string, Flag>>;

/** The name and address of a node. */
export interface Member {
  readonly name: string;
  /** The address, as `host:port`. */
  readonly address: string;
}

type Typed<F extends Flag> = F extends { type: "boolean" } ? boolean
  : F extends { type: "choice"; choices: readonly (infer Choice)[] } ? Choice
  : F extends { type: "integer" | "duration" | "size" } ? number
  : F extends { type: "addresses" | "names" | "list" | "texts" } ? readonly string[]
  : F extends { type: "members" } ? readonly Member[]
  : string;

type MaybeAbsent<F extends Flag> = F extends { default: string } | { required: true } ? never
  : F extends { negatable: true } ? undefined
  : F extends { type: "boolean" | "texts" } ? never
  : undefined;

/** The parsed values, keyed by flag name. Durations are in milliseconds and sizes are in bytes. */
export type FlagValues<F extends Flags> = {
  readonly [Name in keyof F]: Typed<F[Name]> | MaybeAbsent<F[Name]>;
};

export type FlagValue = boolean | number | string | readonly string[] | readonly Member[];

/** Converts `basePort` to `base-port`. */
export function flagName(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

export function isNegatable(flag: Flag): boolean {
  return flag.type === "boolean" && flag.negatable === true;
}

/** Returns the names under which a flag can be typed, without their dashes. */
export function spellingsOf(name: string, flag: Flag): string[] {
  return isNegatable(flag) ? [flagName(name), `no-${flagName(name)}`] : [flagName(name)];
}

/**
 * Returns the command-line arguments that forward the given flags to a child process. Only flags
 * that are keys of `names` are included.
 */
export function forwardedFlags(
  rawFlags: Readonly<Record<string, string>>,
  names: object,
): string[] {
  return Object.entries(rawFlags).filter(([name]) => Object.hasOwn(names, name))
    .map(([name, text]) => `--${flagName(name)}=${text}`);
}

const ADDRESS = /^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+):(\d{1,5})$/;

/** Returns whether `text` is `host:port` with a port from 0 to 65535. */
export function isAddress(text: string): boolean {
  const match = ADDRESS.exec(text);
  return match !== null && Number(match[2]) <= 65_535;
}

/** Parses `text` as a value of `flag`. `source` is the flag or variable name to show in errors. */
export function readFlag(flag: Flag, source: string, text: string): FlagValue {
  const refuse = (expected: string): never => {
    throw new TrilogError("usage", `Cannot use ${source} ${quoted(text)}: expected ${expected}`);
  };
  switch (flag.type) {
    case "boolean":
      if (text === "true" || text === "1") return true;
      if (text === "false" || text === "0") return false;
      return refuse("true or false");
    case "string":
    case "path":
      return text;
    case "integer":
      return readInteger(text, flag.min ?? 0, flag.max ?? Number.MAX_SAFE_INTEGER) ??
        refuse(expectedInteger(flag.min ?? 0, flag.max));
    case "duration":
      return parseDuration(text) ?? refuse("a duration such as 500ms, 15s, 2m or 1h");
    case "size":
      return readSize(text, flag.min ?? 0, flag.max ?? Infinity) ??
        refuse(expectedSize(flag.min, flag.max));
    case "address":
      return isAddress(text) ? text : refuse("HOST:PORT, such as 127.0.0.1:9001");
    case "addresses":
      return readAddresses(text) ??
        refuse("HOST:PORT[,HOST:PORT...], such as 127.0.0.1:9001,127.0.0.1:9002");
    case "members":
      return readMembers(text) ??
        refuse("NAME=HOST:PORT[,...], each name once, such as m1=127.0.0.1:9001");
    case "name":
      return isValidName(text)
        ? text
        : refuse("a name of 1 to 249 letters, digits, dots, underscores and dashes");
    case "names":
      return readList(text, isValidName) ?? refuse("comma-separated names, such as b1,b2,b3");
    case "texts":
      return [text];
    case "list":
      return readList(text, (item) => item !== "") ?? refuse("a comma-separated list");
    case "choice":
      if (flag.choices.includes(text)) return text;
      return refuse(`${flag.choices.join(", ")}${suggestion(text, flag.choices)}`);
  }
}

/** Quotes a value so that spaces and control characters are visible. */
export function quoted(text: string): string {
  return JSON.stringify(text);
}

function readInteger(text: string, min: number, max: number): number | null {
  const digits = withoutSeparators(text.trim());
  if (!/^-?\d{1,16}$/.test(digits)) return null;
  const value = Number(digits);
  return Number.isSafeInteger(value) && value >= min && value <= max ? value : null;
}

function readSize(text: string, min: number, max: number): number | null {
  const bytes = parseSize(text);
  return bytes !== null && bytes >= min && bytes <= max ? bytes : null;
}

function expectedSize(min: number | undefined, max: number | undefined): string {
  return min === undefined || max === undefined
    ? "a size such as 4096, 64KiB or 1GiB"
    : `a size from ${formatSize(min)} to ${formatSize(max)}`;
}

function expectedInteger(min: number, max: number | undefined): string {
  if (min === Number.MIN_SAFE_INTEGER) return "a whole number, such as -5";
  return max === undefined
    ? `a whole number of at least ${min}`
    : `a whole number from ${min} to ${max}`;
}

function readList(text: string, accepts: (item: string) => boolean): string[] | null {
  const items = listItems(text);
  return items.every(accepts) ? items : null;
}

/** Names are accepted and dropped, so that the value of `--peers` also serves as a list of addresses. */
function readAddresses(text: string): string[] | null {
  const addresses = listItems(text).map((item) => readMembers(item)?.[0].address ?? item);
  return addresses.every(isAddress) ? addresses : null;
}

/**
 * Splits a comma-separated list. A trailing comma is allowed, because scripts that build lists
 * often leave one.
 */
function listItems(text: string): string[] {
  return text.replace(/,\s*$/, "").split(",").map((item) => item.trim());
}

/** Parses `m1=127.0.0.1:9001,m2=...`. Returns null if the text is invalid or repeats a name. */
export function readMembers(text: string): Member[] | null {
  const members = listItems(text).map((item) => {
    const [, name, address] = /^\s*([^=]+)=(\S+)\s*$/.exec(item) ?? [];
    return { name, address };
  });
  const isValid = members.every(({ name, address }) => isValidName(name) && isAddress(address));
  if (!isValid || new Set(members.map(({ name }) => name)).size !== members.length) return null;
  return members;
}
