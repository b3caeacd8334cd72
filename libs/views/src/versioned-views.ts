import { viewOfStream } from '#kernel';
import {
  assignedOptions,
  earlierOf,
  type AssignedVersion,
  type AssignedVersions,
} from './projection/assigned-version.js';
import { codeKeyOf, codePrintOf, noteCodeKey } from './code-key.js';
import type { CodePrint } from './code-print.js';
import { DerivedDefinition, chainOf, withImplied, type ViewDefinition } from './derived/plan.js';
import type { ViewStep } from './derived/steps.js';
import { ProjectionDefinition, type ViewStart } from './projection/definition.js';
import { StreamDefinition } from './streams/stream-definition.js';
import type { StreamStep } from './streams/stream-steps.js';

/** The facts about a view's newest declared version from which its assigned version follows. They are plain JSON. */
export interface VersionedView {
  readonly name: string;
  readonly declared: number;
  readonly kind: 'projection' | 'stream' | 'derived view';
  /** The topics whose events its states count. A derived view of tables has none. */
  readonly countedTopics: readonly string[];
  readonly from: ViewStart | null;
  /** The declared version that its `migrate` names, or null. */
  readonly migratesFrom: number | null;
  readonly hasArchive: boolean;
  readonly print: CodePrint | null;
}

/** Returns the view, the streams that it continues, and the derived views that it reads. */
const reachedBy = (exported: ViewDefinition): ViewDefinition[] =>
  withImplied([exported]).flatMap((definition) => {
    const inner = [...chainOf(definition)].filter((step) => step.kind === 'view');
    return [definition, ...inner.map((step) => new DerivedDefinition(step))];
  });

const factsOf = (definition: ViewDefinition): VersionedView => {
  const print = codePrintOf(definition instanceof DerivedDefinition ? definition.step : definition);
  const common = { name: definition.name, declared: definition.version, migratesFrom: null, hasArchive: false, print };
  if (definition instanceof DerivedDefinition) {
    const countedTopics = [...chainOf(definition)].flatMap((step) => (step.kind === 'events' ? step.topic : []));
    return { ...common, kind: 'derived view', countedTopics, from: definition.step.options.from ?? null };
  }
  const { topic, from, migration, archive } = definition;
  const ofLog = { ...common, countedTopics: [topic], from };
  return definition instanceof StreamDefinition
    ? { ...ofLog, kind: 'stream', migratesFrom: definition.stream.options.migrate?.from ?? null }
    : { ...ofLog, kind: 'projection', migratesFrom: migration?.from.version ?? null, hasArchive: archive };
};

/** Lists the views that these exported ones need a version for. It must be called before `withVersions`. */
export const versionedViewsOf = (exported: readonly ViewDefinition[]): VersionedView[] => {
  const all = exported.flatMap(reachedBy).map(factsOf);
  const oldestFirst = all.toSorted((a, b) => a.declared - b.declared);
  return [...new Map(oldestFirst.map((view) => [view.name, view])).values()];
};

/**
 * Returns the definitions with the assigned versions in place of the declared ones. Chains name each other by their steps, so it changes
 * those in place, and the given definitions must not be used any more.
 * @throws TidelineError `bad-option`
 */
export const withVersions = (exported: readonly ViewDefinition[], versions: AssignedVersions): ViewDefinition[] => {
  const newestOf = (name: string): AssignedVersion | undefined =>
    Object.hasOwn(versions, name) ? versions[name] : undefined;
  const declaredOf = new Map(versionedViewsOf(exported).map(({ name, declared }) => [name, declared]));
  const assignedTo = (name: string, declared: number): AssignedVersion | undefined => {
    const newest = newestOf(name);
    return newest === undefined || declared >= declaredOf.get(name)! ? newest : earlierOf(newest);
  };
  // A lower version is of use only beside the version that was declared to follow it.
  const kept = exported.filter(({ name, version }) => {
    const newest = newestOf(name);
    return newest === undefined || declaredOf.get(name) === version || newest.start === 'declared';
  });
  const reached = kept.flatMap(reachedBy);
  const steps = new Set(reached.flatMap((definition) => [...chainOf(definition)]));
  const streams = new Set([
    ...reached.flatMap((definition) => (definition instanceof StreamDefinition ? definition.stream : [])),
    ...[...steps].flatMap((step) => (step.kind === 'events' ? (step.writtenBy ?? []) : [])),
  ]);
  for (const stream of streams)
    assignToStream(stream, assignedTo(viewOfStream(stream.options.name), stream.options.version));
  for (const step of steps) {
    if (step.kind === 'view') assignToView(step, assignedTo(step.options.name, step.options.version));
    // A chain that names its source by a text must wait for the source's new version too. A stream changes only after the switch.
    if (step.kind !== 'table' || step.view.startsWith(viewOfStream(''))) continue;
    const source = step.versionMin === undefined ? newestOf(step.view) : assignedTo(step.view, step.versionMin);
    if (source !== undefined) Object.assign(step, { versionMin: source.version });
  }
  return kept.map((definition) => {
    if (definition instanceof DerivedDefinition) return new DerivedDefinition(definition.step);
    const assigned = assignedTo(definition.name, definition.version);
    const made =
      definition instanceof StreamDefinition
        ? Object.assign(new StreamDefinition(definition.stream), { recomputes: assigned?.start === 'retained' })
        : new ProjectionDefinition(definition.type, assigned);
    const key = codeKeyOf(definition);
    if (key !== null) noteCodeKey(made, key);
    return made;
  });
};

const assignToView = (step: ViewStep, assigned: AssignedVersion | undefined): void =>
  void Object.assign(step, { options: assignedOptions(step.options, assigned) });

/** A stream's `from` concerns only its first version, so it stays. */
const assignToStream = (stream: StreamStep, assigned: AssignedVersion | undefined): void => {
  if (assigned === undefined) return;
  const { migrate, ...plain } = stream.options;
  const kept = migrate !== undefined &&
    assigned.start === 'declared' && { migrate: { ...migrate, from: assigned.before || migrate.from } };
  Object.assign(stream, { options: { ...plain, ...kept, version: assigned.version } });
};
