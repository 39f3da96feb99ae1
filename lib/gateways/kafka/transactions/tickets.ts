/**
 * PURE. This module stores the tickets of a Kafka connection's transactional producers. A
 * coordinator or a partition issues a ticket, which identifies the producer's state at that issuer
 * at that moment. A request that presents the ticket was sent after that state was reached, so it
 * cannot be a delayed request from an earlier transaction. Tickets are stored by subject, which is
 * a string that identifies the issuer and the producer. `../../../coordinator/DESIGN.md` describes the
 * rules.
 */

import { RecentMap } from "../../../base/collections/lru.ts";
import { NO_TICKET } from "../../../protocol/transactional_ids.ts";

/**
 * The maximum number of subjects per connection. A connection needs one subject for each partition
 * in which a producer has aborted a transaction.
 */
const MAX_SUBJECTS = 16_384;
/**
 * The number of tickets that are kept per subject. It exceeds the five requests that an idempotent
 * producer may have in flight.
 */
const MAX_GRANTS = 16;

interface Grant {
  readonly ticket: string;
  /** The number of the request whose response granted the ticket. */
  readonly requestNumber: number;
  /**
   * The rejected operation for which the ticket was granted. Only a retry of that operation may
   * present the ticket. If this field is null, any request may present the ticket.
   */
  retryOf: string | null;
  /** Whether a request that is pipelined behind the granting one may present the ticket. */
  readonly allowsPipelining: boolean;
}

/** The interface through which one request reads and stores the tickets of its connection. */
export interface RequestTickets {
  /** Whether the client has sent ApiVersions in version 3 or later (KIP-511). */
  readonly hasClientName: boolean;
  /** The number of this request on its connection, counted from 1. */
  readonly requestNumber: number;
  /** The number of requests that had been answered when this one was read. */
  readonly responseCount: number;
  /**
   * Returns whether the connection's handshake shows that the request was sent after a time on the
   * broker's monotonic clock. A client sends nothing until it knows the broker's API versions.
   */
  wasSentAfter(monotonicMs: number): boolean;
  /**
   * Returns the newest ticket for `subject` that the client could have received before it sent this
   * request. A ticket counts as received once the connection has started to write the response to
   * the request that obtained the ticket, or at once if its grant allows pipelining.
   */
  present(subject: string, operation: string): string;
  /**
   * Stores a new ticket. `retryOf` names the operation that was rejected, or is null after a
   * success.
   */
  grant(subject: string, ticket: string, retryOf: string | null, allowsPipelining?: boolean): void;
  /** Returns the newest grant for `subject`. Its ticket must not be used to change anything. */
  lastGrant(subject: string): Readonly<Grant> | undefined;
}

export class ConnectionTickets {
  /** The first ApiVersions request that named the client's software. */
  private handshake: { readonly requestNumber: number; readonly atMs: number } | null = null;
  private readonly grants = new RecentMap<string, Grant[]>(MAX_SUBJECTS);
  private requestCount = 0;
  private responseCount = 0;

  /**
   * Returns the tickets for the next request. The connection calls this as soon as it has read the
   * request, even if the request must then wait before it is handled.
   */
  forNextRequest(): RequestTickets {
    const requestNumber = ++this.requestCount;
    const { responseCount, handshake } = this;
    return {
      hasClientName: handshake !== null,
      requestNumber,
      responseCount,
      wasSentAfter: (monotonicMs) =>
        handshake !== null && handshake.requestNumber <= responseCount &&
        handshake.atMs > monotonicMs,
      present: (subject, operation) => this.present(subject, operation, responseCount),
      grant: (subject, ticket, retryOf, allowsPipelining = false) =>
        this.grant(subject, { ticket, requestNumber, retryOf, allowsPipelining }),
      lastGrant: (subject) => this.grants.get(subject)?.at(-1),
    };
  }

  /** Records that the request which has just been read is ApiVersions in version 3 or later. */
  recordHandshake(monotonicMs: number): void {
    this.handshake ??= { requestNumber: this.requestCount, atMs: monotonicMs };
  }

  /**
   * Counts a response. The connection calls this once for each request, before it writes the
   * response.
   */
  countResponse(): void {
    this.responseCount += 1;
  }

  private present(subject: string, operation: string, responseCount: number): string {
    const grant = this.grants.get(subject)?.findLast((
      { requestNumber, retryOf, allowsPipelining },
    ) =>
      (requestNumber <= responseCount || allowsPipelining) &&
      (retryOf === null || retryOf === operation)
    );
    if (grant === undefined) return NO_TICKET;
    // The retry proves that the client still uses this connection. Later requests on this
    // connection therefore cannot be left over from an earlier transaction either, and may present
    // the ticket too.
    grant.retryOf = null;
    return grant.ticket;
  }

  private grant(subject: string, grant: Grant): void {
    const earlier = this.grants.get(subject) ?? [];
    const last = earlier.at(-1);
    const isDuplicate = last?.ticket === grant.ticket && last.retryOf === null;
    this.grants.set(subject, isDuplicate ? earlier : [...earlier, grant].slice(-MAX_GRANTS));
  }
}
