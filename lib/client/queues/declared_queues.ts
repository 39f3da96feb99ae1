/** A client remembers the names of the queues that its program has declared. */

/** A program may declare a queue for each of its customers, so only this many are remembered. */
const MAX_QUEUES = 1_000;

const declaredQueues = new WeakMap<object, Set<string>>();

export function recordDeclaration(client: object, name: string): void {
  const queues = declaredQueues.get(client) ?? new Set<string>();
  declaredQueues.set(client, queues);
  if (queues.size < MAX_QUEUES) queues.add(name);
}

export function isQueueDeclared(client: object, name: string): boolean {
  return declaredQueues.get(client)?.has(name) ?? false;
}
