import type { Release } from '#api';

export type Report = Release['reports'][number];

/**
 * Returns how far each process has got, by name. The reports of a release that has ended describe no process any more, so it has none.
 * A host that has not reported yet is listed too, because the switch waits for it.
 */
export const progressOf = (
  { state, reports }: Pick<Release, 'state' | 'reports'>,
  hosts: readonly string[],
): Report[] => {
  if (state === 'replaced' || state === 'abandoned') return [];
  const silent = hosts
    .filter((host) => !reports.some(({ by }) => by === host))
    .map((by): Report => ({ by, step: 'waiting', text: 'has not reported' }));
  return [...reports, ...silent].toSorted((a, b) => a.by.localeCompare(b.by, 'en', { numeric: true }));
};
