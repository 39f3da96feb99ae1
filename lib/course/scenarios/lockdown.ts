/**
 * This module freezes the built-in objects that the scenarios rely on, so that a submission in the
 * same process cannot tamper with them.
 */

import { Prng } from "../../base/prng.ts";
import { MemoryPersister } from "../../consensus/embedded/mod.ts";

const GLOBALS = [
  ...["Array", "Boolean", "Function", "Iterator", "JSON", "Map", "Math", "Number", "Object"],
  ...["Promise", "Proxy", "Reflect", "RegExp", "Set", "String", "Symbol", "TextDecoder"],
  ...["TextEncoder", "Uint8Array", "WeakMap", "Error"],
];

export function lockDown(): void {
  for (const name of GLOBALS) {
    const value = Reflect.get(globalThis, name);
    Object.defineProperty(globalThis, name, { value, writable: false, configurable: false });
    // These prototypes are only sealed, because freezing them would break assignments such as
    // `this.name = ` and `this.toString = `.
    const isInherited = value === Object || value === Error;
    if (isInherited) Object.seal(value.prototype);
    else Object.freeze(value.prototype);
    Object.freeze(value);
  }
  const iterators = [[], new Map(), new Set()].map((collection) => collection.values());
  for (const object of [...iterators, Uint8Array.prototype]) {
    Object.freeze(Object.getPrototypeOf(object));
  }
  for (const { prototype } of [Prng, MemoryPersister]) Object.freeze(prototype);
}
