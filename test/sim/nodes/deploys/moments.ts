/* The steps of a release at which a fault strikes. Each is seen on the node that the fault will hit, unless it concerns the whole release. */
import type { KnownRelease } from '#view-files';
import type { SeededNode } from '../seeded-node.js';
import { releasesOn } from './ledger.js';

type Moment = (node: SeededNode, release: KnownRelease) => boolean;

const stepOn = ({ releases }: SeededNode, { reports }: KnownRelease): string | undefined =>
  reports.get(releases!['process']!.name)?.step;

const hasSwitched: Moment = ({ releases }, { proposal }) => releases!.current.release?.id === proposal.id;

export const MOMENTS = {
  proposed: () => true,
  loading: (node, release) => stepOn(node, release) === 'loading',
  assigned: (_node, { assignment }) => assignment !== null,
  loaded: (node, release) => stepOn(node, release) === 'loaded',
  building: (node, release) => stepOn(node, release) === 'building',
  ready: (node, release) => stepOn(node, release) === 'ready',
  'all ready': (_node, { reports }) => reports.size > 1 && [...reports.values()].every(({ step }) => step === 'ready'),
  switched: hasSwitched,
  handover: (node, release) => hasSwitched(node, release) && node.releases!['process']!.host.needsFormerCode,
  noted: ({ releases }, { proposal }) => releases!['noted']?.id === proposal.id,
} as const satisfies Record<string, Moment>;
export type MomentName = keyof typeof MOMENTS;

/** Whether the release of this number is at the moment, as far as the node knows. */
export const isAt = (moment: MomentName, node: SeededNode, number: number): boolean => {
  const release = releasesOn(node).find(({ proposal }) => proposal.number === number);
  return release !== undefined && MOMENTS[moment](node, release);
};
