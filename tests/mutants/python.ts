/** These mutants break Python's worker and clients. */

import type { Mutant } from "./mutant.ts";
import { pytest } from "./pytest.ts";

const SOURCE = "python/src/trilog";

export const pythonMutants: readonly Mutant[] = [
  {
    name: "python-lock-outlives-its-renewals",
    file: `${SOURCE}/_store/tenure.py`,
    find: "elif self._remaining_seconds <= 0:",
    put: "elif False:",
    breaks: "A Python holder that was paused goes on working beside the next one.",
    ...pytest("test_locks.py", "test_a_holder_knows_of_its_loss_as_soon_as_a_pause_ends"),
  },
  {
    name: "python-list-mixes-revisions",
    file: `${SOURCE}/_store/listing.py`,
    find: "while self._revision is not None and self._revision < target:",
    put: "while False:",
    breaks: "A list of several pages misses changes that a watch after it never reports.",
    ...pytest("test_store.py", "test_a_list_of_several_pages_shows_one_revision"),
  },
  {
    name: "django-enqueues-before-commit",
    file: `${SOURCE}/django/backend.py`,
    find: "if connection.in_atomic_block]",
    put: "if False]",
    breaks: "Without an outbox, the task of a transaction that is rolled back runs.",
    ...pytest(
      "frameworks/test_django.py",
      "test_a_task_waits_for_the_transactions_of_all_databases",
    ),
  },
  {
    name: "python-relay-forgets-request-id",
    file: `${SOURCE}/outbox/_rows.py`,
    find: '        "request_id": f"outbox/{row.id}",\n',
    put: "",
    breaks: "A row that is read again becomes a second job if its id has been freed.",
    ...pytest("frameworks/test_outbox.py", "test_a_row_is_not_sent_again_after_its_id_was_freed"),
  },
  {
    name: "python-job-runs-on-after-its-release",
    file: `${SOURCE}/_supervisor/ledger.py`,
    find: 'not (route == "release" and may_be_running)',
    put: "True",
    breaks: "A stopping Python worker gives a job back while its handler still runs.",
    ...pytest("test_pool.py", "test_a_stop_gives_a_job_back_only_when_nothing_runs_it_any_more"),
  },
  {
    name: "python-child-task-ends-the-loop",
    file: `${SOURCE}/_worker/own_loop.py`,
    find: "if is_own or not _is_from_task(error):",
    put: "if True:",
    breaks: "`sys.exit` in a child task of a handler ends the jobs beside it.",
    ...pytest(
      "test_exits.py",
      "test_a_test_of_an_application_sees_the_failure_that_a_worker_would",
    ),
  },
];
