/** This module writes a node's diagnostic log, with one line per event, as text or as JSON. */

import { printable } from "../text/visible.ts";
import type { Clock } from "../time/clock.ts";
import { Sentence, type Text } from "../text/sentence.ts";
import type { Wording } from "../text/phrases.ts";

export type LogLevel = "debug" | "info" | "warn" | "error";
export type LogFields = Readonly<Record<string, Text | number | boolean | null | undefined>>;

export interface Logger {
  debug(message: Text, fields?: LogFields): void;
  info(message: Text, fields?: LogFields): void;
  warn(message: Text, fields?: LogFields): void;
  error(message: Text, fields?: LogFields): void;
  /** Returns a logger that adds `fields` to every line. */
  with(fields: LogFields): Logger;
  /** Whether lines of this severity are written. Check it before computing expensive fields. */
  enabled(level: LogLevel): boolean;
}

export interface LoggerOptions {
  readonly level: LogLevel;
  readonly format: "text" | "json";
  readonly clock: Pick<Clock, "wallMs">;
  /** The reader's own words for the phrases in messages and fields. */
  readonly wording?: Wording;
  /** Receives one complete line without its newline, and the fields that it contains. */
  readonly write: (line: string, fields: LogFields) => void;
}

const rank: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 };

export function createLogger(options: LoggerOptions, fields: LogFields = {}): Logger {
  const enabled = (level: LogLevel) => rank[level] >= rank[options.level];
  const worded = <Value>(value: Value | Sentence) =>
    value instanceof Sentence ? String(value.in(options.wording ?? {})) : value;
  const writer = (level: LogLevel) => (text: Text, extraFields?: LogFields) => {
    if (!enabled(level)) return;
    const time = new Date(options.clock.wallMs()).toISOString();
    const message = worded(text);
    const all = { ...fields, ...extraFields };
    for (const name in all) all[name] = worded(all[name]);
    options.write(
      options.format === "json"
        ? JSON.stringify({ time, level, message, ...all })
        : printable(`${time} ${level.padEnd(5)} ${message}${textFields(all)}`),
      all,
    );
  };
  return {
    debug: writer("debug"),
    info: writer("info"),
    warn: writer("warn"),
    error: writer("error"),
    with: (extraFields) => createLogger(options, { ...fields, ...extraFields }),
    enabled,
  };
}

/** A logger that writes nothing, for tests and tools. */
export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  with: () => silentLogger,
  enabled: () => false,
};

function textFields(fields: LogFields): string {
  let text = "";
  for (const [name, value] of Object.entries(fields)) {
    if (value === undefined) continue;
    const valueText = String(value);
    text += ` ${name}=${/[\s"=]/.test(valueText) ? JSON.stringify(valueText) : valueText}`;
  }
  return text;
}
