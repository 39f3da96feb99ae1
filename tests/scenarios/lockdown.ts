/** Keeps a submission from changing what the scenarios in its process count on. */

import { Prng } from "../../lib/base/prng.ts";
import { MemoryPersister } from "../../lib/consensus/embedded/mod.ts";

const GLOBALS = [
  ...["Array", "Boolean", "Function", "Iterator", "JSON", "Map", "Math", "Number", "Object"],
  ...["Promise", "Proxy", "Reflect", "RegExp", "Set", "String", "Symbol", "TextDecoder"],
  ...["TextEncoder", "Uint8Array", "WeakMap", "Error"],
];

export function lockDown(): void {
  for (const name of GLOBALS) {
    const value = Reflect.get(globalThis, name);
    Object.defineProperty(globalThis, name, { value, writable: false, configurable: false });
    // What `this.name = ` and `this.toString = ` must still reach stays writable.
    const isInherited = value === Object || value === Error;
    if (isInherited) Object.seal(value.prototype);
    else Object.freeze(value.prototype);
    Object.freeze(value);
  }
  const iterators = [[], new Map(), new Set()].map((all) => all.values());
  for (const one of [...iterators, Uint8Array.prototype]) Object.freeze(Object.getPrototypeOf(one));
  for (const { prototype } of [Prng, MemoryPersister]) Object.freeze(prototype);
}
