/**
 * This module recognises a step that has lost a `Promise.race` or a `Promise.any`, because nothing
 * else tells it from a slow step of a `Promise.all`. By the language's specification, those two
 * functions pass one and the same `resolve` to the `then` of each member, and `Promise.all` does not.
 */

type Callback = ((value: never) => unknown) | null | undefined;
type Reaction = readonly [resolve: Callback, reject: Callback];

/** The `resolve` of each race that a step has won. */
const won = new WeakSet<object>();
/** The `reject` that a failed step has called, by its `resolve`. Only `Promise.race` shares both. */
const lastRejections = new WeakMap<object, object>();
/** The number of steps that have received each callback. */
const stepCounts = new WeakMap<object, number>();

/** An application may pass one function of its own to many steps, which does not make them race. */
function isBuiltIn(callback: Callback): callback is NonNullable<Callback> {
  return typeof callback === "function" && callback.name === "" &&
    Function.prototype.toString.call(callback).includes("[native code]");
}

class WatchedPromise<Value> extends Promise<Value> {
  reactions: Reaction[] = [];

  override then<Fulfilled = Value, Rejected = never>(
    resolve?: ((value: Value) => Fulfilled | PromiseLike<Fulfilled>) | null,
    reject?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    this.reactions.push([resolve, reject]);
    if (isBuiltIn(resolve) && isBuiltIn(reject)) {
      for (const one of [resolve, reject]) stepCounts.set(one, (stepCounts.get(one) ?? 0) + 1);
      super.then(() => won.add(resolve), () => lastRejections.set(resolve, reject));
    }
    return super.then(resolve, reject);
  }
}
// `Promise.race` would wrap a promise of any other class, and so hide its own callbacks.
WatchedPromise.prototype.constructor = Promise;

/** Observes what a handler does with the promise of one step. */
export class RaceWatch {
  private readonly reactions: Reaction[] = [];

  /** Returns the promise to give to the handler. */
  watched<Value>(result: Promise<Value>): Promise<Value> {
    const promise = new WatchedPromise<Value>((resolve, reject) => result.then(resolve, reject));
    promise.reactions = this.reactions;
    return promise;
  }

  /** Whether another step has decided every race in which this one takes part. */
  get hasLost(): boolean {
    return this.isOnlyUsedBy((resolve, reject) =>
      won.has(resolve) || lastRejections.get(resolve) === reject
    );
  }

  /** Whether the step may be racing with something that is not a step, such as a timer. */
  get mayRaceWithTimer(): boolean {
    return this.isOnlyUsedBy((...callbacks) => callbacks.every((one) => stepCounts.get(one) === 1));
  }

  private isOnlyUsedBy(matches: (resolve: object, reject: object) => boolean): boolean {
    return this.reactions.length > 0 &&
      this.reactions.every(([resolve, reject]) => resolve && reject && matches(resolve, reject));
  }
}
