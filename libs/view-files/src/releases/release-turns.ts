/* Decides when a process may take its next step with a staged release, and when the release is lost or complete. Pure. */
import type { ClusterDescription } from '#command-log';
import type { KnownRelease, Step } from './release-history.js';

/** A host that is up and has not answered for this long has no `--deploys`. A gateway that falls silent is no longer waited for. */
export const SILENT_MS = 20_000;

const RUNS_CODE: readonly Step[] = ['loading', 'building', 'steady'];

export const nameOfHost = (node: number): string => `node ${node}`;
const isHost = (name: string): boolean => name.startsWith('node ');

/** Returns the hosts of views that are up, in the order in which they take their turns. */
export const hostsOf = ({ nodes, awayNodes = [] }: ClusterDescription): string[] =>
  nodes
    .filter(({ id, addresses }) => !awayNodes.includes(id) && 'view' in addresses)
    .toSorted((a, b) => a.id - b.id)
    .map(({ id }) => nameOfHost(id));

const stepOf = ({ reports }: KnownRelease, name: string): Step => reports.get(name)?.step ?? 'waiting';

/** Whether the process last said that it runs the release's code. If it has stopped since, that code may be the cause. */
export const wasRunningCode = (release: KnownRelease, name: string): boolean =>
  isHost(name) && RUNS_CODE.includes(stepOf(release, name));

export const stoppedText = (name: string): string =>
  `${name} has stopped while it ran the release's code. Its log may say why, as for a function that fills the heap`;

/**
 * Whether a host may run the release's functions. Those may end it, so it waits until other hosts have survived them with the same
 * partitions, or until all hosts before it have survived.
 */
export const mayBuild = (release: KnownRelease, node: number, cluster: ClusterDescription): boolean => {
  const hosts = hostsOf(cluster);
  if (!hosts.includes(nameOfHost(node))) return false;
  // Any host may run an intake, which must know the release's columns.
  if (hosts.some((name) => ['waiting', 'loading'].includes(stepOf(release, name)))) return false;
  const hasSurvived = (name: string): boolean => ['steady', 'ready'].includes(stepOf(release, name));
  if (hosts.slice(0, hosts.indexOf(nameOfHost(node))).every(hasSurvived)) return true;
  const own = cluster.topics
    .flatMap(({ partitions }) => partitions)
    .filter((each) => each.hosts.some((id) => id === node));
  return hasSurvived(hosts[0]) && own.every((each) => each.hosts.map(nameOfHost).some(hasSurvived));
};

/** Returns why the release must be abandoned for another process's sake, or null. `ageMs` is the time since this process has seen it. */
export const faultOfOthers = (release: KnownRelease, hosts: readonly string[], ageMs: number): string | null => {
  const stopped = [...release.reports.keys()].find((name) => wasRunningCode(release, name) && !hosts.includes(name));
  if (stopped !== undefined) return stoppedText(stopped);
  const silent = hosts.find((name) => !release.reports.has(name));
  return silent !== undefined && ageMs > SILENT_MS
    ? `${silent} takes no part in it. Start all nodes with --deploys`
    : null;
};

/** The cluster does not know its separate gateways. One that misses the switch refuses writes until it has the release. */
export const maySwitch = (release: KnownRelease, hosts: readonly string[], ageMs: number): boolean => {
  const gateways = ageMs > SILENT_MS ? [] : [...release.reports.keys()].filter((name) => !isHost(name));
  return hosts.length > 0 && [...hosts, ...gateways].every((name) => stepOf(release, name) === 'ready');
};
