/** This module finds the queries of the dashboard, and the metrics and labels that a query uses. */

import { type MetricDeclaration, METRICS } from "../../lib/base/metric_catalog.ts";

/** The labels that Prometheus adds to every series that it scrapes. */
const TARGET_LABELS = ["job", "instance"];

export interface Query {
  readonly name: string;
  readonly expression: string;
  /** The text in which labels of the result are shown, such as a legend or a summary. */
  readonly template: string;
}

interface Dashboard {
  readonly panels: readonly {
    readonly title: string;
    readonly targets?: readonly { readonly expr: string; readonly legendFormat: string }[];
  }[];
  readonly templating: {
    readonly list: readonly { readonly name: string; readonly query: string }[];
  };
}

/** Returns the queries of all panels and variables in the dashboard's file. */
export function dashboardQueries(): Query[] {
  const file = new URL("../../deploy/grafana-dashboard.json", import.meta.url);
  const { panels, templating }: Dashboard = JSON.parse(Deno.readTextFileSync(file));
  return [
    ...panels.flatMap(({ title, targets = [] }) =>
      targets.map(({ expr, legendFormat }) => ({
        name: `${title}: ${legendFormat}`,
        expression: expr,
        template: legendFormat,
      }))
    ),
    ...templating.list.flatMap(({ name, query }) => {
      const [, expression, label] = /^label_values\((.*), (\w+)\)$/.exec(query) ?? [];
      return expression === undefined ? [] : [{ name, expression, template: `{{${label}}}` }];
    }),
  ];
}

/** Returns the labels that a series of this name has in Prometheus, or null if there is none. */
export function labelsOf(series: string): string[] | null {
  if (series === "up") return TARGET_LABELS;
  const metrics: Readonly<Record<string, MetricDeclaration>> = METRICS;
  const [, name, suffix] = /^(.*?)(_bucket|_sum|_count)?$/.exec(series)!;
  if (!Object.hasOwn(metrics, name)) return null;
  const { type, labels } = metrics[name];
  if ((type === "histogram") !== (suffix !== undefined)) return null;
  return [...TARGET_LABELS, "server", "role", ...labels, ...suffix === "_bucket" ? ["le"] : []];
}

/**
 * Returns the metrics and labels of a query that do not exist. A label in a selector must belong to
 * that selector's metric, and any other label to all metrics of the query. A metric that follows
 * `unless on (LABELS)` gives the result no labels, so it needs only those.
 */
export function unknownNames({ expression, template }: Omit<Query, "name">): string[] {
  const selectors = [...expression.matchAll(/\b(trilog_\w+|up)\b(?:\{([^}]*)\})?/g)];
  if (selectors.length === 0) return ["any metric"];
  const lists = [...expression.matchAll(/\b(?:by|without|on|ignoring) \(([^)]*)\)/g)];
  const shown = [...template.matchAll(/\{\{ ?(?:\$labels\.)?(\w+) ?\}\}/g)];
  const shared = [...lists, ...shown].flatMap(([, names]) => names.split(", "));
  return selectors.flatMap(({ 1: metric, 2: matchers = "", index }) => {
    const labels = labelsOf(metric);
    if (labels === null) return [metric];
    const joined = /\bunless on \(([^)]*)\) $/.exec(expression.slice(0, index))?.[1].split(", ");
    const used = [...joined ?? shared, ...matchers.match(/\w+(?=(=~?|![=~])")/g) ?? []];
    return used.filter((label) => !labels.includes(label)).map((label) => `${metric} ${label}`);
  });
}
