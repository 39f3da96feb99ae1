/** This module lists the pages that do not follow the notation of README.md in this folder. */

export const PENDING: readonly string[] = [
  "README.md",

  "deploy/README.md",

  "docs/bank-and-store.md",

  "docs/chaos.md",

  "docs/client-library.md",

  "docs/course/README.md",

  "docs/dashboard.md",

  "docs/example/README.md",

  "docs/guarantees.md",

  "docs/http-api.md",

  "docs/jobs/README.md",

  "docs/jobs/failures.md",

  "docs/jobs/ids-and-schedules.md",

  "docs/jobs/operations.md",

  "docs/jobs/order.md",

  "docs/jobs/page.md",

  "docs/jobs/rest.md",

  "docs/jobs/workers.md",

  "docs/kafka.md",

  "docs/lab.md",

  "docs/moving-from-kafka.md",

  "docs/operations.md",

  "docs/permissions.md",

  "docs/queue.md",

  "docs/recipes.md",

  "docs/security.md",

  "docs/sqs-frameworks.md",

  "docs/sqs.md",

  "docs/store/README.md",

  "docs/store/http.md",

  "docs/store/locks.md",
];
