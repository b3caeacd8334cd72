import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import ts from 'typescript';
import { installFromHere, run, type Installations } from './installation.js';

const words = (text: string): string[] => text.trim().split(/\s+/).toSorted();

/**
 * The names of each entry point. `types` also has those that the build exports because a signature leads to them. Add a name only if
 * applications are to rely on it. Never remove or rename one that has been released.
 */
const PUBLIC_NAMES = {
  index: {
    values: words(`
      ArchivedViewEntry BatchingProducer CONTENT_TYPE_HEADER ComputedView DATA_TYPE_HEADER FoldedStates ItemStream RecordTail
      TAIL_CREDIT_BYTES TailLineage TidelineClient TidelineError TypedEvents TypedValue TypedValues TypedView USER_HEADER ViewEntry
      ViewExportReader appendIdempotently bytesOfRecord contentBytesOf decodeOp encodeOp fold inTraceOf isTidelineError json keyBytes
      op partsByPartition passingKeyBytes placeTogether positionOf recordBytes recordBytesMaxOf recordInput recordToJson refillingRecords
      restoredRecord tailBatches topic valueBytes withoutCondition`),
    types: words(`
      AnyOf AppendCompletion AppendOptions AppendPort AppendReceipt AppendTarget AppendedRange ArchiveOptions ArchivedEntryMessage
      ArgumentInput AsJson AtOneMomentOptions BatchAcks BatchMemory BatchOptions Bound Brand By ByteRange ByteReader ByteWriter Call Change ChangeOf
      ClientCredentials Clock ClusterDescription CodeInfo Codec CommandResult Comparable Condition Connection ConnectionHandler Consistency
      ConsumeOptions ConsumedRecord ConsumingTransaction Decision Declared DeclaredTopic DeclaredUnique Decoded DeleteManyOptions
      DeleteOptions DeletedMany DependentRows EmptinessAt EntryMessage ErrorCode ErrorOptions EventOf EventSchemas EventTimeOption EventTopic EventTypeOf EventUpgrade
      Expiring ExportHead ExportedEntry FailureOptions Field FieldLists FieldOf FieldValue FieldValues Fields FieldsAt FieldsOf FindOptions
      FirstOptions Fold FoldHandler FoldHandlers FoldOptions Found FoundEntryMessage Gateway GatewayAppendResponse GatewayDescription
      GatewayPool GatewayRouter GivenTopicChanges GivenTopicSettings GroupId Hello IdempotentWrite IndexFunction IndexName IndexNames
      IndexValue Indexed InputOf InvalidEntry ItemBatch JsonCheck JsonSchemaOf KeyFieldOf KeyInput KeyPathOf KeyRounds LaneOptions LaneOwner
      Layout Leaf ListedLateEvent Listener LiveOptions LogRecord LogTime MembersOf Migration Names NetLimits Next NodeDescription NodeId
      Offset OnDelete Op OpFlags Operators OrderFieldOf Outcome OutputOf Page PageOptions PartitionDescription PartitionId PathOf Payload
      PendingCommand Pieces PostgresBinding PostgresEvents PostgresRows ProducerAcks ProducerOptions Program ProjectionMessage QueryOptions
      RangeOptions ReadOptions RecordCursor RecordHandler RecordHeader RecordInput RecordLimits RecordNeeds RecordOf RecordOutcome
      RecordPlace RecordToAppend RecordTransaction RecordUser RecordWriter RecordWriterOptions Relation RequestCall RequestPart Responder
      ResponseCallback Result ResultPair Retention Rng RoundOptions RoundParts RoundResult RouterOptions RowOf ScanOptions ScanPage
      Scheduler Schema SchemaIssue SchemaResult SeenOffsets SendSpan SentCallback SentPart SetOptions SettledPart SharedProducerOptions
      SingleFieldOf SortBy SortFunction SortedBounds Split StateOf Storable Stored StreamConsumer StreamProducer StreamSubscription Subject TailBatches
      TailFrom TailOptions TailRecord Term TextIn TidelineClientOptions TimedRecord TopicChanges TopicClient TopicDescription TopicOptions TopicReads
      TopicTransaction Transaction TransactionEntry TransactionFunction TransactionMatch TransactionOptions TransactionResult
      TransactionScope TransactionSetOptions Transport Turn TypeFilter TypedConsumeOptions TypedEntry TypedTailOptions TypedWatchEvent
      UniqueCondition UniqueField UniqueFields UniqueOption UnorderedPathOf UpdateOptions Updated UpgradeFunction ValueAt ValueInput ValueTopic ViewClient
      ViewDescription ViewEvent ViewOfRows ViewOptions ViewSettings ViewStart ViewStatsMessage ViewType ViewWatchEvent Wanted WatchOptions
      Where WithSplits WithoutPlace WritableOf WriteOf Written`),
  },
  nest: {
    values: words('OnRecord TidelineJsonClient TidelineModule'),
    types: words(`
      OnRecordOptions RecordConsumers RecordDecorator RecordSource TidelineModuleAsyncOptions TidelineModuleOptions`),
  },
  views: {
    values: words(`
      Apply DerivedView Events Groups InjectView Stream Table TestViews View ViewHandle asc avg bytesOfKey collect count countDistinct desc
      events expiring fold foldView groupKey max median min percentile round sum table testViews textOfKey top topic`),
    types: words(`
      Absent Aggregate AggregateCall AggregateKind AggregateStep Aggregated Aggregates Answer Answers AnyDerivedView AnyStream AppendOptions
      AppendResult Appended ArchiveRequest ArchiveRequestMessage Barrier BarrierOptions BarrierPoint Block BlockedValue By ChainStep
      CheckedCondition CheckedOperators CheckedWhere Column CommandLog CommandState Compaction CopiedStates CopiesRequest CountAggregate Decimal
      DecimalOptions DecimalText DeclaredTopic Delays DerivedViewOptions Direction DuringStep EitherStep Emit EventTopic EventsStep Extent
      ExternalFinding ExternalTopic ExtremeAggregate FetchResult FieldOf FinalWindow FinalWindowOptions FindSelection Flat Flushed Fold
      FoldContext FoldEvent FoldOptions FoldStep FoldTime FoldTimer FoldedEvent FoldedView Folding ForeignKey GroupFields Head IndexFunction
      IndexValue IntakeCalls JoinField JoinOptions JoinStep JoinValue KafkaWriteCalls KeyByStep KeyPlacesRequest LargeState Lateness
      ListedSelection LogExtent LogPage LogReadOptions LogTopic LookupStep Migration Next NullIfAbsent NumericAggregate NumericOrder
      Operators OrderBy OrderDirection OrderField OrderFieldOf OrderValue Ordered OutputOf PageOptions PageRequest PagedEntry PartitionPlace
      PercentileAggregate Place Placed PlacedEntry PlainText Position PostgresBinding PostgresEvents PostgresRows Query RangeOptions
      ReadCommandsRequest ReadOptions ReadPoint Reads Request Results Round RowChange RowFunction RowOf RowStep Rows ScanPage Selection Session
      SortBy SortedRange StateOf StatePage StateTable StreamCall StreamFoldOptions StreamMigration StreamOnlyStep StreamOptions StreamStep
      SummingAggregate TableItem TableStep TableValue TailChunk TailOptions Tailed Taking Target TestDeadLetter TestLateEvent TestRecord
      TimeBounds TimeOptions TimedRecord TopicConfigs TopicOptions TtlChange UnionStep ValueJoinStep ValueLike ValueTopic ViewBackups ViewDeclaration ViewEvent
      ViewOptions ViewQuery ViewStateChange ViewStateEntry ViewStep ViewType ViewUpkeep WatchChunk WatchEventMessage Where WindowFields
      WindowOptions WithConfigs`),
  },
  server: {
    values: words('StandaloneModule startStandalone'),
    types: words('NodeInApplication StandaloneParts'),
  },
  testing: {
    values: words('startTestNode'),
    types: words('TestNode TestNodeOptions'),
  },
};

/** These were released by accident. */
const DEPRECATED = words(`
  AppendCompletion AppendPort AppendReceipt AppendTarget BatchAcks BatchOptions BatchingProducer DATA_TYPE_HEADER ExportHead ExportedEntry
  IdempotentWrite RecordNeeds RequestPart SentPart TAIL_CREDIT_BYTES TailLineage TidelineClient.appendAtomically TidelineClient.needsOf
  ViewClient ViewExportReader appendIdempotently bytesOfRecord contentBytesOf decodeOp encodeOp inTraceOf keyBytes partsByPartition
  passingKeyBytes placeTogether recordBytes recordBytesMaxOf recordInput recordToJson refillingRecords restoredRecord tailBatches valueBytes
  withoutCondition`);

const PACKAGES = [
  { name: 'tideline', folder: 'dist/package', entries: ['index', 'nest', 'views', 'server', 'testing'] },
  { name: '@tideline/client', folder: '.', entries: ['index', 'nest'] },
] as const;

/** Returns the exports of an entry point, and the members of those, that an editor strikes out. */
const deprecatedOf = (exported: readonly ts.Symbol[], checker: ts.TypeChecker): string[] =>
  exported.flatMap((alias) => {
    const symbol = alias.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(alias) : alias;
    const isDeprecated = (each: ts.Symbol): boolean => each.getJsDocTags().some(({ name }) => name === 'deprecated');
    const members = [...(symbol.members?.values() ?? [])].filter(isDeprecated);
    return [...(isDeprecated(symbol) ? [alias.name] : []), ...members.map(({ name }) => `${alias.name}.${name}`)];
  });

export const testPublicNames = (installations: Installations): void => {
  test.each(PACKAGES)('export the listed names from $name, and mark the deprecated ones', async (packed) => {
    const project = await installations.projectWith('names', packed.name);
    installFromHere(project, ['reflect-metadata', 'rxjs']);
    const pathOf = (file: string): string => join(project, 'node_modules', packed.name, packed.folder, file);
    const options = { module: ts.ModuleKind.NodeNext, noLib: true, types: [] };
    const program = ts.createProgram(
      packed.entries.map((entry) => pathOf(`${entry}.d.cts`)),
      options,
    );
    const checker = program.getTypeChecker();
    const exportsOf = (entry: string): ts.Symbol[] =>
      checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(pathOf(`${entry}.d.cts`))!)!);
    const script = 'JSON.stringify(process.argv.slice(1).map((file) => Object.keys(require(file)).sort()))';
    const { stdout } = await run('node', ['-p', script, ...packed.entries.map((entry) => pathOf(`${entry}.cjs`))]);

    expect(JSON.parse(stdout)).toEqual(packed.entries.map((entry) => PUBLIC_NAMES[entry].values));
    for (const entry of packed.entries) {
      const { values, types } = PUBLIC_NAMES[entry];
      const declared = exportsOf(entry).map(({ name }) => name);
      expect({ [entry]: declared.toSorted() }).toEqual({ [entry]: [...values, ...types].toSorted() });
    }
    expect(deprecatedOf(exportsOf('index'), checker).toSorted()).toEqual(DEPRECATED);
  });
};
