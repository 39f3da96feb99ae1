/** This module reads the values of flags that the scripts for tests share. */

/** Reports wrong arguments, and ends the script. */
export function refuse(reason: string): never {
  console.error(`Cannot run tests: ${reason}`);
  Deno.exit(2);
}

export function positiveNumber(flag: string, value: unknown): number | undefined {
  if (value === undefined) return undefined;
  if (/^[1-9]\d{0,8}$/.test(String(value))) return Number(value);
  refuse(`${flag} needs a whole number from 1 on, not ${value}`);
}

/** Reads `--shard 2/4`. The returned index starts at 0. */
export function parseShard(value: unknown = "1/1"): { index: number; count: number } {
  const [number, count] = /^(\d+)\/(\d{1,3})$/.exec(String(value))?.slice(1).map(Number) ?? [0, 0];
  if (number < 1 || number > count) refuse(`--shard needs a value such as 2/4, not ${value}`);
  return { index: number - 1, count };
}
