import { birthOf, isErrorCode, layoutOf, ownerOfPartials, type Layout, type Retention } from '#kernel';
import {
  PlannedViews,
  StreamDefinition,
  codeChangeOf,
  comparablePrintOf,
  mayForget,
  remedyForForgetting,
  remedyForGoingBack,
  type CodePrint,
  type DerivedPlan,
  type ProjectionDefinition,
  type ProjectionDescription,
  type ViewDefinition,
} from '#views';
import { codeOf } from './stored-values.js';

interface ViewDescription {
  readonly view: string;
  readonly topic: string;
  readonly stats: { readonly entries: number } | null;
  readonly projection: ProjectionDescription | null;
}

interface TopicDescription extends Pick<Layout, 'splits'> {
  readonly partitions: readonly { readonly partition: number }[];
  /** 0 for a topic of another Kafka. */
  readonly copies: number;
  readonly retention: Retention;
}

/** The part of TidelineClient that a forecast reads. */
export interface ServingCluster {
  views(): Promise<readonly ViewDescription[]>;
  extent(topic: string, partition?: number): Promise<{ readonly firstOffset: number }>;
  describeTopic(name: string): Promise<TopicDescription>;
}

/** A step predicts how one view changes when the nodes restart with the new declarations. */
export interface ViewStep {
  readonly view: string;
  readonly action:
    | 'new view'
    | 'new version'
    | 'lower version'
    | 'rebuilt'
    | 'changed code'
    | 'corrected code'
    | 'will be rejected'
    | 'may be rejected'
    | 'not checked';
  /** The version that serves; null if none does, or if that is unknown. */
  readonly from: number | null;
  readonly to: number;
  readonly note: string | null;
}

/** A finding is a reason why a version may be rejected. Without an action it is only a warning. */
type Finding = Pick<ViewStep, 'note'> & Partial<Pick<ViewStep, 'action'>>;

const rejected = (isCertain: boolean, note: string): Finding => ({
  action: isCertain ? 'will be rejected' : 'may be rejected',
  note,
});

const hasEntries = ({ stats }: ViewDescription): boolean => (stats?.entries ?? 0) > 0;

/** A description has the number of the rejected version if no other one serves. A version's rejection begins with its number. */
const isServing = ({ version, rejection }: ProjectionDescription): boolean =>
  Number(/^version (\d+) /.exec(rejection)?.[1]) !== version;

/** Nodes of 0.4.0 do not describe the form of a stream's states. It is then known only if the file also has the served version. */
const streamFinding = (stream: StreamDefinition, served: ViewDescription, planned: PlannedViews): Finding | null => {
  const { version } = served.projection!;
  if (stream.version < version)
    return rejected(true, `a stream never goes back. Release this code as version ${version + 1}`);
  const old = planned.projections.find((each) => each.name === stream.name && each.version === version);
  const { form } = served.projection!.stream ?? {};
  const before = form?.version === version ? form : old instanceof StreamDefinition ? old : stream;
  const problem = stream.takeOver(version, before);
  return typeof problem === 'string' ? rejected(hasEntries(served), `it ${problem}`) : null;
};

/** Compares the code of a version with what the nodes run, and with what has made its states. Nodes of 0.6.0 describe neither. */
const codeFinding = (
  declared: ProjectionDefinition | DerivedPlan,
  served: ProjectionDescription,
): Required<Finding> | null => {
  const counting = 'definition' in declared ? declared.sources.flatMap(({ partials }) => partials ?? []) : [declared];
  const changed = counting.find((definition) => {
    const print = comparablePrintOf(definition);
    const known = served.code?.filter(({ id }) => id === definition.id) ?? [];
    const differs = (each: { readonly print: string }): boolean =>
      codeChangeOf(JSON.parse(each.print) as CodePrint, print!) === 'code';
    return print !== undefined && known.length > 0 && known.every(differs);
  });
  if (changed === undefined) return null;
  // The manual's remedy for a halt and for skipped events is corrected code under the same version.
  if (served.halted.length > 0 || served.deadLetters > 0)
    return {
      action: 'corrected code',
      note: 'the view has failed at events, so this passes as a correction. The status will report view-code-changed until you raise the version',
    };
  const owner = ownerOfPartials(changed.id);
  const raised = owner === null ? 'its version' : `the version of view ${owner.view}`;
  return {
    action: 'changed code',
    note: `its functions, something that they use, or the way in which its topic is read has changed, and its earlier results would stay as the old code made them. Raise ${raised}`,
  };
};

/** Compares declared views with the served ones. It forecasts what the hosts decide in version-beginning.ts and stream-beginning.ts. */
class ViewForecast {
  private served: Promise<readonly ViewDescription[]> | null = null;

  constructor(
    private readonly client: ServingCluster,
    private readonly planned: PlannedViews,
  ) {}

  /** Returns null for a view that stays as it is. */
  async stepOf(declared: ProjectionDefinition | DerivedPlan): Promise<ViewStep | null> {
    const { name: view, version: to } = 'definition' in declared ? declared.definition : declared;
    let from: number | null = null;
    try {
      const all = await (this.served ??= this.client.views());
      const served = all.find((each) => each.view === view && each.projection !== null);
      if (served === undefined) {
        await this.assertVisible(view);
        return { view, action: 'new view', from, to, note: null };
      }
      const projection = served.projection!;
      // A release or `--watch` assigns this view's versions, so the declared ones decide nothing.
      if (projection.declaredVersion !== undefined)
        return {
          view,
          action: 'not checked',
          from,
          to,
          note: `a release or --watch has assigned it version ${projection.version}`,
        };
      if (!isServing(projection)) return { view, from, to, ...afterRejection(declared, projection) };
      from = projection.version;
      const ofCode = codeFinding(declared, projection);
      if (ofCode !== null && (to === from || to === projection.building?.version)) return { view, from, to, ...ofCode };
      if (to === projection.building?.version) return null;
      let finding: Finding | null = null;
      if ('definition' in declared) finding = await this.aggregatesFinding(declared, served);
      else if (to !== from && declared.topic === served.topic)
        finding =
          declared instanceof StreamDefinition
            ? streamFinding(declared, served, this.planned)
            : await this.logFinding(declared, from, served);
      if (finding?.action === undefined) finding = ofCode ?? finding;
      if (to === from && finding === null) return null;
      const action = to === from ? 'rebuilt' : to > from ? 'new version' : 'lower version';
      return { view, action, from, to, note: null, ...finding };
    } catch (error) {
      if (!isErrorCode(codeOf(error))) throw error;
      return { view, action: 'not checked', from, to, note: (error as Error).message };
    }
  }

  /** The list omits views that the user may not see. A read is refused by the name alone, which tells those from new ones. */
  private async assertVisible(view: string): Promise<void> {
    await this.client.extent(view).catch((error: unknown) => {
      if (codeOf(error) !== 'unknown-topic') throw error;
    });
  }

  /** Each aggregate of events has a hidden projection, whose name has the name and version of its view. */
  private async aggregatesFinding({ sources }: DerivedPlan, served: ViewDescription): Promise<Finding | null> {
    const before = served.projection!.derived?.sources.filter(({ kind }) => kind === 'events') ?? [];
    const findings: Finding[] = [];
    for (const { partials } of sources) {
      if (partials === null || before.some(({ view }) => view === partials.name)) continue;
      const predecessor = before
        .filter(({ topic }) => topic === partials.topic)
        .map(({ view }) => ownerOfPartials(view))
        .find((owner) => owner?.view === ownerOfPartials(partials.id)!.view);
      const finding = predecessor && (await this.logFinding(partials, predecessor.version, served));
      if (finding) findings.push(finding);
    }
    return findings.find(({ action }) => action !== undefined) ?? findings.at(0) ?? null;
  }

  /** Checks that the log has what a version needs in order to follow version `before`. */
  private async logFinding(
    next: ProjectionDefinition,
    before: number,
    served: ViewDescription,
  ): Promise<Finding | null> {
    const { topic, version, migration } = next;
    const migratesOther = migration !== null && migration.from.version !== before;
    if (version >= before && mayForget(next) && !migratesOther) return null;
    const log = await this.logOf(topic);
    if (log === 'kept') return null;
    if (log === 'foreign') return { action: 'not checked', note: `topic ${topic} is of another Kafka` };
    let why = `it would forget what version ${before} has counted. ${remedyForForgetting(next, before)}`;
    if (version < before) why = `version ${before} has replaced it. ${remedyForGoingBack(next, before)}`;
    else if (migratesOther)
      why = `it migrates from version ${migration.from.version}, whose states the nodes may lack. Migrate from version ${before}`;
    if (log === 'whole') return { note: `if topic ${topic} is trimmed before the restart, ${why}` };
    // A predecessor that is empty, or began late, may have counted only events that the log still has.
    const hasCounted = hasEntries(served) && served.projection!.eventsSince === undefined;
    return rejected(!mayForget(next) && hasCounted, `topic ${topic} is trimmed, and ${why}`);
  }

  /** A `kept` log has all its records for ever, and a `whole` one until its retention trims it. */
  private async logOf(name: string): Promise<'kept' | 'whole' | 'trimmed' | 'foreign'> {
    // Unlike the description, this request tells a forbidden topic from a missing one.
    await this.client.extent(name);
    const topic = await this.client.describeTopic(name);
    if (topic.copies === 0) return 'foreign';
    for (const { partition } of topic.partitions) {
      const { firstOffset } = await this.client.extent(name, partition);
      if (firstOffset > (birthOf(layoutOf(topic), partition)?.fence ?? 0) + 1) return 'trimmed';
    }
    const { retention } = topic;
    return retention !== 'state' && retention.ms === null && retention.bytes === null ? 'kept' : 'whole';
  }
}

/** While no version serves, the nodes do not tell which one came before the rejected one. */
const afterRejection = (
  declared: ProjectionDefinition | DerivedPlan,
  { version, rejection }: ProjectionDescription,
): Required<Finding> => {
  const own = 'definition' in declared ? declared.sources.flatMap(({ partials }) => partials ?? []) : [declared];
  const isUnmended = own.some((each) => each.version === version && !mayForget(each));
  return isUnmended && rejection.includes(' would forget ')
    ? { action: 'will be rejected', note: rejection }
    : { action: 'not checked', note: `no version serves, because ${rejection}` };
};

/** Returns a step for each view that a restart with these declarations changes. @throws (rejects) TidelineError `bad-option` */
export const viewStepsFor = async (
  client: ServingCluster,
  definitions: readonly ViewDefinition[],
): Promise<ViewStep[]> => {
  const planned = new PlannedViews(definitions);
  const { projections, derived } = planned;
  const newest = projections.filter(
    ({ name, version }) => !projections.some((other) => other.name === name && other.version > version),
  );
  const forecast = new ViewForecast(client, planned);
  const steps: (ViewStep | null)[] = [];
  for (const declared of [...newest, ...[...derived.values()].map(([plan]) => plan)])
    steps.push(await forecast.stepOf(declared));
  return steps.filter((step) => step !== null);
};
