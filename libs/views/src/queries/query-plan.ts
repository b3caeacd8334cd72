import { RANGES_MAX, indexPlansOf, type QueryPlan } from './index-plan.js';
import type { QueryMatcher } from './query-matcher.js';
import type { RowIndex } from './row-index.js';

/**
 * The work that one query may take in all partitions together. Parsing a row costs about as much as passing twenty items of an index.
 * `otherItems` have keys without the query's prefix. They count apart, so that other users' rows hardly decide whether a query is refused.
 */
export const SEARCH_LIMITS = {
  rows: 10_000,
  rowBytes: 64 * 1024 * 1024,
  items: 200_000,
  otherItems: 2_000_000,
} as const;
export type SearchLimits = Readonly<Record<keyof typeof SEARCH_LIMITS, number>>;
export const ITEMS_PER_ROW = SEARCH_LIMITS.items / SEARCH_LIMITS.rows;

export interface PlanNeeds {
  /** The number of places up to the page's end. */
  readonly wanted: number;
  readonly counts: boolean;
  readonly limits: SearchLimits;
}

/** Returns the items that a plan passes at worst, or as many as cost the same as the rows that it parses. */
export const costOf = (plan: QueryPlan, { wanted, counts }: PlanNeeds): number => {
  const isDense = plan.isExact || (!counts && !plan.needsRows && plan.itemFilter === null && !plan.hasOtherKeys);
  const endsEarly = wanted === 0 ? plan.isExact : plan.isOrdered && isDense;
  if (endsEarly) return Math.min(plan.size, plan.ranges.length + (plan.hasTail ? 2 * wanted : wanted));
  return plan.size * (plan.needsRows ? ITEMS_PER_ROW : plan.itemWeight);
};

/** Whether a plan stays within the limits, whatever the rows are. */
export const isSure = (plan: QueryPlan, needs: PlanNeeds): boolean => {
  const { limits, wanted } = needs;
  return (
    costOf(plan, needs) <=
    (plan.needsRows ? limits.rows * ITEMS_PER_ROW : Math.max(limits.items, plan.ranges.length + wanted))
  );
};

/**
 * Returns the cheapest plan that is sure. Otherwise it returns an index in the query's order if nothing is counted, since that may reach the
 * page's end in time, or else null.
 */
export const bestPlanOf = (plans: readonly QueryPlan[], needs: PlanNeeds): QueryPlan | null => {
  const sure = plans.filter((plan) => isSure(plan, needs));
  const ordered = needs.counts ? [] : plans.filter(({ index, isOrdered }) => index !== null && isOrdered);
  const usable = [sure, ordered.filter(({ needsRows }) => !needsRows), ordered].find(({ length }) => length > 0);
  return usable === undefined ? null : cheapestOf(usable, needs);
};

/** Returns the plan with the least work at worst, whatever the limits. */
export const cheapestOf = (plans: readonly QueryPlan[], needs: PlanNeeds): QueryPlan =>
  plans.reduce((best, plan) => (costOf(plan, needs) < costOf(best, needs) ? plan : best));

/** The plans of the branches of an `or`, and the keys that other branches list. A row may be found by several, and counts once. */
export interface UnionPlan {
  readonly plans: readonly QueryPlan[];
  readonly keys: ReadonlySet<string>;
  readonly cost: number;
  readonly isSure: boolean;
}

/** Returns a plan for each branch of a query's `or`, or null if it has no `or`, or no index serves one of the branches. */
export const unionPlanOf = (
  matcher: QueryMatcher,
  indexes: readonly RowIndex[],
  needs: PlanNeeds,
): UnionPlan | null => {
  const { alternatives, branches } = matcher.filter;
  if (alternatives === null) return null;
  const keys = new Set(branches.flatMap((branch) => [...(branch.keys ?? [])]));
  const plans: QueryPlan[] = [];
  for (const filter of branches.filter((branch) => branch.keys === null)) {
    const planned = { matcher, filter, rangesMax: RANGES_MAX / branches.length };
    const all = indexes.flatMap((index) => indexPlansOf(index, planned));
    // Ranks cannot count the rows that several branches share.
    const best = bestPlanOf(needs.counts ? all.map((plan) => ({ ...plan, isExact: false })) : all, needs);
    if (best === null) return null;
    plans.push(best);
  }
  const costOfAll = (some: readonly QueryPlan[]): number => some.reduce((sum, plan) => sum + costOf(plan, needs), 0);
  const ofRows = costOfAll(plans.filter(({ needsRows }) => needsRows)) + keys.size * ITEMS_PER_ROW;
  const ofItems = costOfAll(plans.filter(({ needsRows }) => !needsRows));
  const { rows, items } = needs.limits;
  const isSure = ofRows <= rows * ITEMS_PER_ROW && ofItems + ofRows / ITEMS_PER_ROW <= items;
  return { plans, keys, cost: ofRows + ofItems, isSure };
};
