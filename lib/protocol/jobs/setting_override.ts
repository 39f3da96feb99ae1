/** PURE. The library exports this type, so its file must import no codec. */

/** A setting that an operator has changed. It lasts until the code changes that setting. */
export interface SettingOverride {
  /** The setting in words, such as `rate` or `longest backoff`. */
  readonly setting: string;
  /** The value that applies, such as `10/1s`. */
  readonly value: string;
  /** The value that the code declares, or the default that it leaves, such as `none`. */
  readonly declared: string;
}
