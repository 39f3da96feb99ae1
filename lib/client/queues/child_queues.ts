/**
 * This module warns a starting worker whose handler creates children in a queue that the program has
 * declared without steps. Nothing but the handler's source says which queues it will use, so the
 * check reads that. The coordinator refuses the children that it misses.
 */

/** A program may declare a queue for each of its customers, so only this many are remembered. */
const MAX_QUEUES = 1_000;
const CHILD_CALL = /([\p{ID_Continue}$]+)\s*\??\.\s*child\s*\(/gu;
const CHILDREN_CALL = /\.\s*children\s*\(/;
/** A handler's own queue often has one of these names. */
const GENERIC_VARIABLES = ["q", "queue", "self"];

/** For each client, whether its queues have been declared with steps, by their names. */
const declaredQueues = new WeakMap<object, Map<string, boolean>>();

export function recordDeclaration(client: object, name: string, hasSteps: boolean): void {
  const queues = declaredQueues.get(client) ?? new Map<string, boolean>();
  declaredQueues.set(client, queues);
  if (queues.size < MAX_QUEUES && !queues.get(name)) queues.set(name, hasSteps);
}

export function isQueueDeclared(client: object, name: string): boolean {
  return declaredQueues.get(client)?.has(name) ?? false;
}

/** Returns the warnings for the handler of a queue. */
export function childQueueWarnings(client: object, parent: string, handler: object): string[] {
  const source = String(handler);
  if (!CHILDREN_CALL.test(source)) return [];
  const queues = [...declaredQueues.get(client) ?? []];
  const variables = new Set(Array.from(source.matchAll(CHILD_CALL), ([, name]) => stemOf(name)));
  const named = queues.filter(([name]) => variables.has(stemOf(name)));
  const start = `The handler of queue ${parent} creates children`;
  const remedy = "Declare the children's queue with client.workflow, or with steps: true. " +
    "Otherwise the parent jobs will fail, unless another program has declared it that way";
  if (named.length > 0) {
    return named.filter(([, hasSteps]) => !hasSteps).map(([name]) =>
      `${start} in queue ${name}, which is declared without steps. ${remedy}`
    );
  }
  const mayBeOwn = (name: string) =>
    GENERIC_VARIABLES.includes(name) || name.includes(stemOf(parent));
  if (variables.size > 0 && [...variables].every(mayBeOwn)) return [];
  // No variable has the name of its queue, so any of the other queues may be meant.
  const others = queues.filter(([name]) => name !== parent);
  if (others.length === 0 || others.some(([, hasSteps]) => hasSteps)) return [];
  const lack = `no other queue, such as ${others[0][0]}, has steps`;
  return [`${start}, but ${lack}, so they can only be jobs of ${parent} itself. ${remedy}`];
}

/** Gives `photoQueue`, `PHOTOS` and the queue name `photos` the same form. */
function stemOf(name: string): string {
  return name.toLowerCase().replace(/[^\p{L}\p{N}]/gu, "").replace(/(?<=.)s?(queue)?$/, "");
}
