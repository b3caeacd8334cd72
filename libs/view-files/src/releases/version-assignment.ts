/*
 * Decides which views get a new version when the code changes, and how each of those begins. Pure.
 *
 * A release could instead refuse changed code whose author has not raised the version. But then a stream could never be rolled back.
 */
import { TidelineError } from '#kernel';
import { codeChangeOf, type AssignedVersion, type AssignedVersions, type VersionedView } from '#views';

export interface Assignment {
  readonly versions: AssignedVersions;
  /** The last versions of the views that have been removed. Their snapshots stay, since a rollback may bring them back. */
  readonly removed: AssignedVersions;
  /** The highest version that each view has ever had, also in an abandoned release. Its start records and bookmarks are still in the logs. */
  readonly highest: Readonly<Record<string, number>>;
}

/** The code that has served so far. `views` is empty if this process could not load it. */
export interface VersionedCode extends Assignment {
  readonly views: readonly VersionedView[];
}

/** One view in the next code and in the serving one. */
export interface ViewChange {
  readonly view: VersionedView;
  readonly was: VersionedView | undefined;
  readonly before: AssignedVersion;
  readonly code: ReturnType<typeof codeChangeOf>;
}

/** Returns how the view's new version begins, or null if the view keeps its version. */
export type StartRule = (change: ViewChange) => AssignedVersion['start'] | null;

const ownOf = <Value>(all: Readonly<Record<string, Value>>, name: string): Value | undefined =>
  Object.hasOwn(all, name) ? all[name] : undefined;

/** Code that no print covers, such as what a function reads from a file, may have changed with any release. */
const changeBetween = (was: VersionedView | undefined, { print }: VersionedView): ViewChange['code'] =>
  was?.print?.isComplete === true && print?.isComplete === true ? codeChangeOf(was.print, print) : 'code';

/** @throws whatever the rule throws */
export const assignVersions = (views: readonly VersionedView[], last: VersionedCode, rule: StartRule): Assignment => {
  const highest = new Map(Object.entries(last.highest));
  const versions = views.map((view): [string, AssignedVersion] => {
    const { name, declared, migratesFrom } = view;
    const before = ownOf(last.versions, name) ?? ownOf(last.removed, name);
    const was = last.views.find((each) => each.name === name);
    const start = before ? rule({ view, was, before, code: changeBetween(was, view) }) : 'declared';
    if (start === null) return [name, { ...before!, declared }];
    const version = Math.max(declared, (highest.get(name) ?? 0) + 1);
    highest.set(name, version);
    const inherited = start === 'carried' || view.kind === 'stream' ? (before?.migratedAt ?? 0) : 0;
    const migratedAt = start === 'declared' && migratesFrom !== null ? declared : inherited;
    const absence = Object.hasOwn(last.removed, name) && ({ wasRemoved: true } as const);
    return [name, { declared, version, before: before?.version ?? 0, start, migratedAt, ...absence }];
  });
  const removed = Object.entries({ ...last.removed, ...last.versions }).filter(
    ([name]) => !views.some((view) => view.name === name),
  );
  return {
    versions: Object.fromEntries(versions),
    removed: Object.fromEntries(removed),
    highest: Object.fromEntries(highest),
  };
};

/**
 * Adds the views that have left snapshots, although no code that this process knows has them, as after a start without `--views`. They
 * count as removed, so that a release does not take their states for those of its own code.
 */
export const withStored = (known: VersionedCode, stored: ReadonlyMap<string, number>): VersionedCode => {
  const unknown = [...stored].filter(([name]) => !Object.hasOwn(known.highest, name));
  const removed = unknown.map(([name, version]): [string, AssignedVersion] => [
    name,
    { declared: version, version, before: 0, start: 'declared', migratedAt: 0 },
  ]);
  return {
    ...known,
    removed: { ...known.removed, ...Object.fromEntries(removed) },
    highest: { ...known.highest, ...Object.fromEntries(unknown) },
  };
};

export const NO_CODE: VersionedCode = { views: [], versions: {}, removed: {}, highest: {} };

/** The rule of `--views`: the author raises the versions. */
export const declaredRule: StartRule = ({ view, before }) => (view.declared === before.declared ? null : 'declared');

/** The rule of `--watch`: a changed view is built from the retained log, unless its author has said how it begins. */
export const watchRule: StartRule = ({ view, before, code }) => {
  if (view.declared > before.declared) return 'declared';
  if (code === 'none') return null;
  return view.from === 'latest' && view.kind !== 'stream' ? 'declared' : 'retained';
};

/** The options of `tideline deploy` that decide what becomes of states. */
export interface StateChoices {
  readonly keepStates: readonly string[];
  readonly forget: readonly string[];
}

/** A `whole` log has every event that was ever appended. */
export interface LogState {
  readonly isWhole: boolean;
  /** Each replica applies a retention in its own time, so a log that is whole on its leader may be trimmed on a host. */
  readonly hasRetention: boolean;
  readonly isExternal: boolean;
}

export const refusedRelease = (message: string): TidelineError => new TidelineError('bad-request', message);

/** Returns the advice for a view whose new version would lose states. */
export const choicesFor = (view: string): string =>
  `Pass --keep-states ${view} to go on with its present states, or --forget ${view} to begin without the lost events. A projection can also convert its states with migrate and a higher version`;

/** The rule of a release. It loses no state unless the user says so. The rule throws TidelineError `bad-request` with the remedy. */
export const releaseRule =
  ({ keepStates, forget }: StateChoices, logOf: (topic: string) => LogState): StartRule =>
  ({ view, was, before, code }) => {
    const { name, declared, migratesFrom, kind } = view;
    const isRaised = declared > before.declared;
    const logs = view.countedTopics.map(logOf);
    if (forget.includes(name)) return view.from === 'latest' && kind !== 'stream' ? 'declared' : 'retained';
    if (code === 'none' && !isRaised) return null;
    if (logs.length === 0) return 'log';
    if (isRaised && migratesFrom === before.declared) return 'declared';
    if (isRaised && migratesFrom !== null)
      throw refusedRelease(
        `view ${name} migrates from version ${migratesFrom}, but its states are those of version ${before.declared}. Remove migrate, or let it migrate from version ${before.declared}`,
      );
    const hasLaterForm = declared < before.migratedAt;
    const needsStates = kind === 'stream' || keepStates.includes(name) || logs.some(({ isWhole }) => !isWhole);
    if (hasLaterForm && needsStates)
      throw refusedRelease(
        `version ${declared} of view ${name} cannot read the states that version ${before.migratedAt} has migrated. Release this code as version ${before.declared + 1} with a migrate that converts them back, or pass --forget ${name}`,
      );
    // A stream always goes on with its states.
    if (kind === 'stream') return 'log';
    if (keepStates.includes(name)) {
      if (code !== 'code' || !logs.some(({ isExternal }) => isExternal)) return 'carried';
      throw refusedRelease(
        `view ${name} cannot keep its states under other code, because it reads another Kafka, where the nodes cannot agree on the offset of the change. Pass --forget ${name}, or follow that topic with --kafka-follow`,
      );
    }
    if (view.from !== null && (isRaised || (was !== undefined && was.from !== view.from))) return 'declared';
    const comesFromLog = before.start !== 'carried' && before.migratedAt === 0 && (was ?? view).from !== 'latest';
    const mayCarry = code === 'harmless' && !isRaised && !hasLaterForm;
    if (mayCarry && !view.hasArchive && logs.some(({ hasRetention }) => hasRetention)) return 'carried';
    if (comesFromLog && logs.every(({ isWhole }) => isWhole)) return 'log';
    if (mayCarry) {
      if (!view.hasArchive) return 'carried';
      throw refusedRelease(
        `view ${name} can keep its states, but not its archive. To accept that, pass --keep-states ${name}`,
      );
    }
    // The hosts reject the version if it would forget anything.
    if (view.from !== 'latest') return 'log';
    throw refusedRelease(
      `view ${name} has from: 'latest', so its changed code would begin without states. ${choicesFor(name)}`,
    );
  };

const START_TEXTS: Readonly<Record<AssignedVersion['start'], string>> = {
  declared: 'changed',
  log: 'changed',
  retained: 'built from the retained events',
  carried: 'keeps its states',
};

/** Says what happens to each view that differs. */
export const changesBetween = (before: AssignedVersions, next: AssignedVersions): string[] => [
  ...Object.entries(next).flatMap(([name, { version, start }]) => {
    const served = ownOf(before, name)?.version;
    if (served === version) return [];
    return served === undefined ? `${name}: new` : `${name}: ${START_TEXTS[start]}, version ${served} to ${version}`;
  }),
  ...removedBetween(before, next).map((name) => `${name}: removed`),
];

export const removedBetween = (before: AssignedVersions, next: AssignedVersions): string[] =>
  Object.keys(before).filter((name) => !Object.hasOwn(next, name));
