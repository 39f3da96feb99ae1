/** This module reads all pages of a search. */

export async function allPages(search, options = {}, betweenPages = async (_page) => {}) {
  const pages = [];
  for (let after = null;;) {
    const page = await search({ ...options, after });
    pages.push(page);
    if (page.next === null) break;
    after = page.next;
    await betweenPages(page);
  }
  const jobs = pages.flatMap((page) => page.jobs);
  const omissions = pages.flatMap((page) => page.omissions);
  return { pages, jobs, omissions, ids: jobs.map(({ id }) => id) };
}

export const searchOf = (queue) => (options = {}, betweenPages?) =>
  allPages((page) => queue.search(page), options, betweenPages);

export const idsUpTo = (count: number, prefix = "job") =>
  Array.from({ length: count }, (_, at) => `${prefix}-${at}`);

/** Adds jobs, and runs them until they have ended. */
export async function runAll(queue, jobs, handler = (_job) => "ok") {
  const worker = queue.process(handler, { concurrency: 50, onError() {} });
  const added = await queue.addMany(jobs.map((job) => job.id ? job : { data: job, id: job }));
  await Promise.all(added.map((job) => job.result().catch(() => {})));
  await worker.stop();
}
