/** This module lets a process exit although one of Deno's operations will never end. */

interface Internals {
  readonly core?: { readonly unrefOpPromise?: (promise: Promise<unknown>) => void };
}

/**
 * `operation` must be the very promise that the runtime has returned. Deno has no public API for this,
 * so the call has no effect in a release that lacks the internal one.
 */
export function unrefOperation(operation: Promise<unknown>): void {
  const internals: Internals | undefined = Reflect.get(Deno, Reflect.get(Deno, "internal"));
  internals?.core?.unrefOpPromise?.(operation);
}
