/**
 * This module declares the part of the Standard Schema specification (standardschema.dev) that
 * queues use. It is an interface that validation libraries implement, so it needs no dependency.
 */

/** A reason why a value is invalid. */
export interface StandardSchemaIssue {
  /** The description of the problem. */
  readonly message: string;
  /** The keys that lead to the invalid part of the value. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** What a validator returns. */
export type StandardSchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly StandardSchemaIssue[] };

/** A validator of a library such as Zod, Valibot or ArkType. It turns `Input` into `Output`. */
export interface StandardSchema<Input = unknown, Output = Input> {
  /** The property under which all such libraries offer the same interface. */
  readonly "~standard": {
    readonly version: 1;
    readonly validate: (
      value: unknown,
    ) => StandardSchemaResult<Output> | Promise<StandardSchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}
