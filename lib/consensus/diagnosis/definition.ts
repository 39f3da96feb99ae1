/** PURE. This module defines what the catalogue states about a kind of finding. */

/**
 * The severity of a finding. `fine` means that there is no problem, `busy` that a change is in
 * progress, `suspect` that there may be a problem, and `trouble` that there is one. `warning` is an
 * advance warning of a problem that has not occurred yet. It changes neither the state of the
 * cluster nor any exit status.
 */
export type Severity = "warning" | "fine" | "busy" | "suspect" | "trouble";

export interface FindingDefinition {
  readonly level: Severity;
  /** The condition in a sentence, for the reference. */
  readonly meaning: string;
  /** The value from which the finding is reported, in the unit of the metric that its alert reads. */
  readonly threshold?: number;
  /** The short name under which the dashboard lists a job queue with this problem. */
  readonly label?: string;
  /** The alert for the same condition. Findings that differ only in degree may share one. */
  readonly alert?: AlertRule;
}

/** An alert rule of Prometheus. */
export interface AlertRule {
  readonly name: string;
  /** The lines of the PromQL expression. */
  readonly expression: readonly string[];
  /** How long the expression must hold before the alert fires, such as `5m`, or null. */
  readonly duration: string | null;
  readonly severity: "warning" | "critical";
  /** The template of the notification's title. */
  readonly summary: string;
  /** What the alert means and what to do. */
  readonly description: string;
}

export type FindingDefinitions = Readonly<Record<string, FindingDefinition>>;
