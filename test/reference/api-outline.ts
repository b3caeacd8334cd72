/** The order of the two references of the package. A new export needs no line here. */

export interface SectionOutline {
  readonly title: string;
  /** The entries that begin the section, in this order. */
  readonly first: readonly string[];
  /** The entry point in apps/package/src whose other exports follow, by their names. */
  readonly restOf?: string;
}

export interface PageOutline {
  readonly file: string;
  readonly title: string;
  readonly lead: string;
  readonly sections: readonly SectionOutline[];
  readonly end?: string;
}

const names = (text: string): string[] => text.trim().split(/\s+/);

export const CLIENT_PAGE: PageOutline = {
  file: 'client.md',
  title: 'Reference of the client',
  lead: 'The exports of `tideline`, `tideline/nest` and `tideline/testing`. `@tideline/client` has the first two. [The client](../client.md) shows how to use them. Topics and views are declared with [`tideline/views`](views.md).',
  sections: [
    { title: 'Connecting and calling', first: names('TidelineClient TidelineClientOptions') },
    {
      title: 'Handles of topics and views',
      first: names('TypedValues TypedEvents TypedView FoldedStates'),
    },
    { title: 'Lists', first: names('QueryOptions FindOptions Found op LiveOptions AtOneMomentOptions') },
    {
      title: 'Transactions',
      first: names('TransactionScope TransactionOptions Transaction TopicTransaction TransactionResult'),
    },
    {
      title: 'Consumers and tails',
      first: names('ConsumeOptions ConsumedRecord RecordHandler RecordTail TailOptions TailRecord ItemStream'),
    },
    { title: 'Errors', first: names('TidelineError isTidelineError Outcome ErrorCode') },
    { title: 'tideline/nest', first: names('TidelineModule OnRecord'), restOf: 'nest' },
    { title: 'tideline/testing', first: names('startTestNode TestNode'), restOf: 'testing' },
    { title: 'Other options, results and values', first: [], restOf: 'index' },
  ],
  end: "## Internal exports\n\nThe packages also export a few names that only Tideline's own programs need. These are marked `@deprecated`, so your editor strikes them out, and they keep working. Every type that a signature leads to is exported too, so that a compiler can name it. Those without an entry in the reference are internal.",
};

export const VIEWS_PAGE: PageOutline = {
  file: 'views.md',
  title: 'Reference of topics and views',
  lead: 'The exports of `tideline/views` and `tideline/server`. The [client](client.md) reads and writes what they declare.',
  sections: [
    { title: 'Declared topics', first: names('topic TopicOptions PostgresRows PostgresEvents') },
    { title: 'Indexes and conditions', first: names('By Where FieldOf') },
    {
      title: 'Projections',
      first: names('fold FoldOptions View ViewOptions Apply ViewEvent Next expiring'),
    },
    {
      title: 'Derived views',
      first: names(
        'table Table Rows Groups count sum avg min max median percentile countDistinct top collect asc desc DerivedView DerivedViewOptions',
      ),
    },
    { title: 'Streams', first: names('events Events Stream StreamOptions') },
    { title: 'Tests without a node', first: names('testViews TestViews foldView') },
    {
      title: 'tideline/server',

      first: names('startStandalone StandaloneModule'),
      restOf: 'server',
    },
    { title: 'Views inside a node', first: names('InjectView ViewHandle') },
    { title: 'Other options, results and values', first: [], restOf: 'views' },
  ],
};

/** Members that are public only because other parts of Tideline read them. */
export const INTERNAL_MEMBERS: ReadonlySet<string> = new Set(
  names(`
    Aggregate.kind Aggregate.of Aggregate.limit Aggregate.result DerivedView.step FoldOptions.functions RecordHeader.encoded Rows.step
    Stream.stream ViewOptions.functions`),
);

/** Types that signatures name and that get no entry: they only compute other types, or are ports of the simulator. */
export const UNEXPLAINED: ReadonlySet<string> = new Set(
  names(`
    Aggregates AnyDerivedView AnyStream Brand Declared EventTypeOf Flat InputOf JsonCheck NullIfAbsent OutputOf RecordDecorator Results Rng
    Scheduler Storable Taking Transport WithoutPlace`),
);

/** The inherited methods that a class refuses, by its name. Neither it nor its subclasses list them. */
export const REFUSED: ReadonlyMap<string, readonly string[]> = new Map([['ComputedView', ['set', 'del']]]);
