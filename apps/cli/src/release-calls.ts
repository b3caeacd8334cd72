/* The calls by which `tideline deploy` stores a release, fetches one, and follows it. */
import type { Command } from 'commander';
import type { Release, ReleaseArchive, ReleaseList } from '#api';
import { TidelineError, isTidelineError, pause, systemClock, systemScheduler } from '#kernel';
import type { Archive } from '#view-files';
import { askRest, jsonOf, restJson } from './rest.js';

const POLL_MS = 200;
const SILENT_SHOWN_MS = 3_000;
/** The command gives up after this long without an answer. The nodes go on without it. */
const SILENCE_MS_MAX = 60_000;
/** The cluster does not know its separate gateways, so it cannot tell when one has stopped. */
const GATEWAY_MS_MAX = 15_000;

const INCLUDE_HINT = '. If the code reads a file that it does not import, name that file with --include';

export const listReleases = async (command: Command, first = 0): Promise<ReleaseList> =>
  jsonOf(await askRest(command, 'GET', '/v1/releases', { first }));

/** Sends the archive, unless the cluster has it. */
export const storeArchive = async (
  command: Command,
  archive: Archive,
  { releases, pieceBytesMax }: ReleaseList,
): Promise<ReleaseArchive> => {
  const { hash } = archive;
  // The cluster trims its pieces from the oldest on. An archive that every release took over from the oldest would keep them all.
  const [oldest] = releases;
  const isOld = ({ offsets }: ReleaseArchive): boolean =>
    oldest.number > 1 && offsets[0] < Math.max(oldest.packages.offsets[0], oldest.own.offsets[0]);
  const stored = releases
    .flatMap(({ packages, own }) => [packages, own])
    .findLast((each) => each.hash === hash && !isOld(each));
  if (stored !== undefined) return stored;
  const packed = await archive.packed();
  const offsets: number[] = [];
  for (let at = 0; at < packed.length; at += pieceBytesMax) {
    const base64 = packed.toString('base64', at, at + pieceBytesMax);
    offsets.push((await restJson<{ offset: number }>(command, 'POST', '/v1/releases/pieces', { base64 })).offset);
  }
  return { hash, offsets };
};

export const fetchArchive = async (command: Command, { offsets }: ReleaseArchive): Promise<Buffer> => {
  const pieces: Buffer[] = [];
  for (const offset of offsets) {
    const { base64 } = await restJson<{ base64: string }>(command, 'GET', `/v1/releases/pieces?offset=${offset}`);
    pieces.push(Buffer.from(base64, 'base64'));
  }
  return Buffer.concat(pieces);
};

const STEP_TEXTS: Readonly<Record<Release['reports'][number]['step'], string | null>> = {
  waiting: null,
  loading: 'loading',
  loaded: 'loaded',
  building: 'building',
  steady: 'building',
  ready: 'ready',
  serving: 'serving',
  failing: 'failing',
};

/**
 * Shows the progress until every process that is up answers by the release.
 * @throws (rejects) TidelineError if the release is abandoned, or fails on a node after the switch
 */
export const followRelease = async (
  command: Command,
  number: number,
  say: (line: string) => void,
): Promise<Release> => {
  const shown = new Map<string, string>();
  const show = (subject: string, line: string): void => {
    if (shown.get(subject) !== line) say(line);
    shown.set(subject, line);
  };
  const beganMs = systemClock.monotonicMs();
  let answeredMs = beganMs;
  let failures = 0;
  let switchedMs = Infinity;
  for (; ; await pause(systemScheduler, POLL_MS)) {
    const list = await listReleases(command, failures).catch((error: unknown) => {
      failures++;
      const isRefused = isTidelineError(error, 'forbidden') || isTidelineError(error, 'unauthorized');
      if (!isRefused && systemClock.monotonicMs() - answeredMs < SILENCE_MS_MAX) return null;
      const message = `release ${number} cannot be followed: ${(error as Error).message}. The nodes go on with it, and tideline deploy --list shows its end`;
      throw new TidelineError('connection-lost', message, { cause: error });
    });
    const release = list?.releases.find((each) => each.number === number);
    if (release === undefined) continue;
    answeredMs = systemClock.monotonicMs();
    const { state, why, changes, reports } = release;
    for (const change of changes) show(change, `  ${change}`);
    if (state === 'abandoned')
      throw new TidelineError(
        'bad-request',
        `release ${number} is abandoned, and nothing else has changed. ${why}${why.includes('ENOENT') ? INCLUDE_HINT : ''}`,
      );
    for (const { by, step, text } of reports)
      if (STEP_TEXTS[step] !== null) show(by, `${by}: ${STEP_TEXTS[step]}${text && `: ${text}`}`);
    const silent = list!.hosts.filter((name) => !reports.some(({ by }) => by === name));
    if (answeredMs - beganMs > SILENT_SHOWN_MS) for (const name of silent) show(name, `${name}: has not answered yet`);
    if (state === 'staged') continue;
    switchedMs = Math.min(switchedMs, answeredMs);
    const gateways =
      answeredMs - switchedMs < GATEWAY_MS_MAX
        ? reports.map(({ by }) => by).filter((by) => by.startsWith('gateway '))
        : [];
    const last = [...list!.hosts, ...gateways].map((name) => reports.find(({ by }) => by === name));
    if (state === 'serving' && !last.every((report) => report?.step === 'serving' || report?.step === 'failing'))
      continue;
    const failing = last.find((report) => report?.step === 'failing');
    if (failing === undefined) return release;
    const message = `release ${number} serves, but fails on ${failing.by}: ${failing.text}. To take it back: tideline deploy --rollback`;
    throw new TidelineError('bad-request', message);
  }
};
