/**
 * This module recognises a step that has lost a `Promise.race` or a `Promise.any`, because nothing
 * else tells it from a slow step of a `Promise.all`. By the language's specification, those two
 * functions pass one and the same `resolve` to the `then` of each member, and `Promise.all` does not.
 * That shows a race that another step has won. Only the call stack shows one with a timer.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";

type Callback = ((value: never) => unknown) | null | undefined;

/** A `wrapper` is a promise that an application has constructed around a step, as for a timeout. */
type Consumer = "race" | "wrapper" | "other";

interface Reaction {
  readonly resolve: Callback;
  readonly reject: Callback;
  /** Holds the stack of the call of `then`, which is costly to format and rarely needed. */
  readonly trace: Error | null;
}

/** The `resolve` of each race that a step has won. */
const won = new WeakSet<object>();
/** The `reject` that a failed step has called, by its `resolve`. Only `Promise.race` shares both. */
const lastRejections = new WeakMap<object, object>();
/** Each `reject` that a failed step has called. `Promise.all` and `Promise.race` share theirs. */
const rejected = new WeakSet<object>();

/** The number of calls that take part in each race, by its `resolve`. */
const memberCounts = new WeakMap<object, number>();

/** An application may pass one function of its own to many steps, which does not make them race. */
function isBuiltIn(callback: Callback): callback is NonNullable<Callback> {
  return typeof callback === "function" && callback.name === "" &&
    Function.prototype.toString.call(callback).includes("[native code]");
}

function callerOf({ trace }: Reaction): string {
  return String(trace?.stack).split("\n", 3)[2] ?? "";
}

/**
 * An async function that returns the step leaves no frame below `then`, and a built-in function
 * leaves one without a line number.
 */
function consumerOf(reaction: Reaction): Consumer {
  const caller = callerOf(reaction);
  if (/\b(race|any) \((<anonymous>|native)/.test(caller)) return "race";
  return /:\d+\)?$/.test(caller) && !/node:internal|ext:core/.test(caller) ? "wrapper" : "other";
}

/** What the handler has done with the promise of a call. */
class Usage {
  readonly reactions: Reaction[] = [];
  isObserved = false;
  /** The number of times that `await` or a function such as `Promise.all` has taken the promise. */
  uses = 0;
  onUse: (() => void) | null = null;
  onConsumer: (() => void) | null = null;
  /** Returns the watch for a promise that the application derives from this one. */
  watchOfDerived: (() => RaceWatch) | null = null;
}

class WatchedPromise<Value> extends Promise<Value> {
  declare usage: Usage;

  override then<Fulfilled = Value, Rejected = never>(
    resolve?: ((value: Value) => Fulfilled | PromiseLike<Fulfilled>) | null,
    reject?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    const { usage, usage: { uses } } = this;
    let trace = null;
    if (isBuiltIn(resolve) && isBuiltIn(reject)) {
      trace = new Error();
      memberCounts.set(resolve, (memberCounts.get(resolve) ?? 0) + 1);
      usage.onConsumer?.();
      super.then(() => won.add(resolve), () => {
        lastRejections.set(resolve, reject);
        rejected.add(reject);
      });
    }
    usage.reactions.push({ resolve, reject, trace });
    const derived = super.then(resolve, reject);
    usage.uses = uses;
    return trace === null ? usage.watchOfDerived?.().watched(derived) ?? derived : derived;
  }

  /** Keeps a rejection from counting as unhandled, without counting as a use. */
  markHandled(): void {
    const { usage } = this;
    this.usage = new Usage();
    this.catch(ignoreBecause("the handler need not await a step"));
    this.usage = usage;
  }
}
// `Promise.race` would wrap a promise of any other class, and so hide its own callbacks.
// `await` does not call `then`, but both read this property.
Object.defineProperty(WatchedPromise.prototype, "constructor", {
  get(this: Partial<WatchedPromise<unknown>>) {
    // An inspector may read the property of the prototype itself.
    const { usage = new Usage() } = this;
    usage.isObserved = true;
    usage.uses += 1;
    usage.onUse?.();
    return Promise;
  },
});

/** Observes what a handler does with the promise of one step. */
export class RaceWatch {
  /** Whether the handler has received the value or the error of a step. */
  isFinished = false;
  /** The position of the call among those of its run. */
  callNumber = 0;
  private readonly usage = new Usage();
  private readonly reactions = this.usage.reactions;
  private consumerListener: (() => void) | null = null;

  /** `noteConsumer` is called whenever a race, a wrapper or a function like them takes the step. */
  constructor(noteConsumer?: (race: RaceWatch) => void) {
    this.usage.onConsumer = () => {
      this.consumerListener?.();
      noteConsumer?.(this);
    };
  }

  /**
   * Returns the promise to give to the handler, whose rejection never counts as unhandled. One of the
   * two listeners is called before the handler receives the result.
   */
  watched<Value>(
    result: Promise<Value>,
    onValue?: () => void,
    onError?: (error: unknown) => void,
  ): Promise<Value> {
    const promise = new WatchedPromise<Value>((resolve, reject) =>
      void result.then((value) => {
        onValue?.();
        resolve(value);
      }, (error) => {
        onError?.(error);
        promise.markHandled();
        reject(error);
      })
    );
    promise.usage = this.usage;
    return promise;
  }

  /** Whether the handler has awaited the promise, or has passed it to anything that does. */
  get isObserved(): boolean {
    return this.usage.isObserved;
  }

  /** Whether only `Promise.all` and `Promise.race` use the step, which drop all errors but the first. */
  get isCombined(): boolean {
    return this.isOnlyUsedBy((reaction) =>
      /\b(all|race) \((<anonymous>|native)/.test(callerOf(reaction))
    );
  }

  /** Whether another step has decided every race in which this one takes part. */
  get hasLost(): boolean {
    return this.isOnlyUsedBy(({ resolve, reject }) =>
      !!resolve && !!reject && (won.has(resolve) || lastRejections.get(resolve) === reject)
    );
  }

  /** Whether the step has lost its races, and the handler does not await it besides. */
  get isOutrun(): boolean {
    return this.hasLost && !this.isAwaited;
  }

  /** Whether only races use the step, so that the handler's return shows that it has lost them. */
  get isLeftInRace(): boolean {
    return !this.isAwaited && (this.hasLost || this.isRacing);
  }

  /** Whether the application has passed a function of its own to `catch`. */
  get hasErrorCallback(): boolean {
    return this.reactions.some(({ reject }) => typeof reject === "function" && !isBuiltIn(reject));
  }

  /** Whether another step's error has rejected each `Promise.all` and `Promise.race` that uses the step. */
  get isAbandoned(): boolean {
    return !this.isAwaited && this.isOnlyUsedBy(({ reject }) => !!reject && rejected.has(reject));
  }

  /** Calls `listener` whenever the handler makes another use of the promise. */
  onUse(listener: () => void): void {
    this.usage.onUse = listener;
  }

  /** A function such as `Promise.all` adds a use and a reaction, and `await` only a use. */
  private get isAwaited(): boolean {
    return this.usage.uses > this.reactions.length;
  }

  /** Whether only races use the step. Something that is not a step may have decided them. */
  get isRacing(): boolean {
    return this.isOnlyUsedBy((reaction) => consumerOf(reaction) === "race");
  }

  /** Whether the call is in a race whose other members are not calls themselves. */
  get hasHiddenRival(): boolean {
    return this.reactions.some((reaction) =>
      consumerOf(reaction) === "race" && memberCounts.get(reaction.resolve!) === 1
    );
  }

  /** Calls `listener` if a race takes the promise, or one that `then` has derived from it. */
  onRace(listener: () => void): this {
    const check = () => this.reactions.some((one) => consumerOf(one) === "race") && listener();
    this.onConsumer(() => void Promise.resolve().then(check));
    this.usage.watchOfDerived = () => new RaceWatch().onRace(listener);
    return this;
  }

  /** Whether this step and another are members of one race. */
  races(other: RaceWatch): boolean {
    return this.reactions.some(({ resolve }) =>
      other.reactions.some((reaction) => reaction.resolve === resolve)
    );
  }

  /** Whether only wrappers use the step. A limiter looks the same as a timeout. */
  get isWrapped(): boolean {
    return this.isOnlyUsedBy((reaction) => consumerOf(reaction) === "wrapper");
  }

  /** Whether a race, a wrapper or a function such as `Promise.all` has taken the step. */
  get hasConsumer(): boolean {
    return this.reactions.some(({ trace }) => trace !== null);
  }

  /** Calls `listener` whenever one of those takes it. */
  onConsumer(listener: () => void): void {
    this.consumerListener = listener;
  }

  /** Whether the step is in a race or a wrapper that no other step has decided. */
  get mayRaceTimer(): boolean {
    return !this.hasLost && (this.isRacing || this.isWrapped);
  }

  /**
   * Gives the step's value to its races and wrappers, and returns false if something else has decided
   * one of them. The `resolve` of a promise reads the `then` of its argument only at its first call.
   */
  tryToWin(value: unknown): boolean {
    return this.reactions.map(({ resolve }) => {
      let hasWon = false;
      const probe = {
        get then() {
          hasWon = true;
          return (settle: (value: unknown) => void) => settle(value);
        },
      };
      resolve!(probe as never);
      if (hasWon) won.add(resolve!);
      return hasWon;
    }).every(Boolean);
  }

  private isOnlyUsedBy(matches: (reaction: Reaction) => boolean): boolean {
    return this.reactions.length > 0 && this.reactions.every(matches);
  }
}
