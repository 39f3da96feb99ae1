/** PURE. The log, `trilog recover` and `trilog explain` describe a start on a copy in the same words. */

/** What may be lost or repeated although the server has made the copy consistent. */
export const COPY_CONSEQUENCES =
  "Whatever the copy lacks is lost. Jobs may run twice and repeat their messages, transactions may " +
  "be partial, locks are void, and consumers report a gap in the offsets";

/** What may go wrong in a copy that has not been made consistent. */
export const COPY_RISKS =
  "new jobs may be skipped, their messages may be dropped, and a new topic may contain old messages";

/** The end of a warning about a sign that a running server's data is older than it has been. */
export const ROLLBACK_ADVICE =
  "If a lone server was started on a copy or a snapshot, stop it, run " +
  "`trilog recover DIRECTORY --accept-loss`, and start it again";
