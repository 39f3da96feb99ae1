/** This module declares the form in which an application passes OpenTelemetry to the library. */

/** The exports of the package `@opentelemetry/api`, as `import * as api` gives them. */
export interface OpenTelemetryApi {
  /** The API for spans. */
  readonly trace: object;
  /** The API for the active context. */
  readonly context: object;
  /** The API that writes a context to headers, and reads it. */
  readonly propagation: object;
  /** The empty context. */
  readonly ROOT_CONTEXT: object;
}
