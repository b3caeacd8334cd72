import type { NodeId } from '#kernel';
import type { ClusterStatus, GatewayCode, ServedCode } from '#wire';

/** Nodes take a release within two seconds of each other, and their beats tell of it up to a second later. */
export const CODE_SETTLES_MS = 4_000;
/** A separate gateway tells its code every ten seconds. */
const GATEWAY_KEPT_MS = 25_000;
const NAMES_SHOWN_MAX = 10;

const titleOf = ({ kind, name }: ServedCode): string => `${kind} ${name}`;

/** Since when one node has served the code of each of its views and topics, without a missed beat. */
export class CodeAges {
  private served = new Map<string, { readonly code: ServedCode; readonly sinceMs: number }>();
  private lastMs = 0;

  note(served: readonly ServedCode[], atMs: number): void {
    const entries = served.map((code) => {
      const before = this.served.get(titleOf(code));
      return [titleOf(code), before?.code.hash === code.hash ? before : { code, sinceMs: atMs }] as const;
    });
    this.served = new Map(entries);
    this.lastMs = atMs;
  }

  get settled(): ServedCode[] {
    return [...this.served.values()].flatMap(({ code, sinceMs }) =>
      this.lastMs - sinceMs >= CODE_SETTLES_MS ? code : [],
    );
  }
}

/** A node with its id, or a separate gateway with its address. */
export interface ServingProcess {
  readonly name: NodeId | string;
  readonly code: readonly ServedCode[];
}

/** The code of the separate gateways. They send no beats, so one is forgotten when it has been silent for a while. */
export class GatewayCodes {
  private readonly last = new Map<string, ServingProcess & { readonly atMs: number }>();

  note({ address, code }: GatewayCode, atMs: number): void {
    for (const [name, last] of this.last) if (atMs - last.atMs >= GATEWAY_KEPT_MS) this.last.delete(name);
    this.last.set(address, { name: address, code, atMs });
  }

  at(nowMs: number): ServingProcess[] {
    return [...this.last.values()].filter(({ atMs }) => nowMs - atMs < GATEWAY_KEPT_MS);
  }
}

const namesText = (names: readonly ServingProcess['name'][]): string =>
  Array.from(
    Map.groupBy(names, (name) => (typeof name === 'string' ? 'gateway' : 'node')),
    ([kind, all]) => `${kind}${all.length === 1 ? '' : 's'} ${all.join(', ')}`,
  ).join(', ');

/** Returns one problem for each way in which their code divides the processes. One that lacks a view is not compared for it. Pure. */
export const differingCodeProblems = (processes: readonly ServingProcess[]): ClusterStatus['problems'] => {
  const all = processes.flatMap(({ name, code }) => code.map((each) => ({ name, code: each })));
  const differing = [...Map.groupBy(all, ({ code }) => titleOf(code))].flatMap(([title, holders]) => {
    const sides = [...Map.groupBy(holders, ({ code }) => code.hash).values()].toSorted((a, b) => a.length - b.length);
    return sides.length < 2
      ? []
      : { title, sides: sides.map((side) => namesText(side.map(({ name }) => name))).join(' and on ') };
  });
  return Array.from(
    Map.groupBy(differing, ({ sides }) => sides),
    ([sides, found]) => {
      const shown = found.slice(0, NAMES_SHOWN_MAX).map(({ title }) => title);
      const more = found.length > shown.length ? ` and ${found.length - shown.length} more` : '';
      const detail = `different code runs on ${sides}, for ${shown.join(', ')}${more}. Finish the deployment, or give them all the same --views, or --deploys`;
      return { code: 'views-differ', detail };
    },
  );
};
