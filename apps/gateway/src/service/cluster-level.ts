import { LEVEL_OF, RECORD_BYTES_MAX, THIS_PROGRAM, assertLevel, isHiddenKey } from '#kernel';
import type { ClusterAdmin } from '#command-log';
import { flaggedCommand, isLargeCommand, levelOfCommand } from '#maps';
import { decodeOp, keysOfRecord, type Op, type RecordInput } from '#wire';

/** The last known level that all nodes of the cluster support. LEVEL_OF in libs/kernel lists the features of each level. */
export class ClusterLevel {
  /** `cluster` is null if the log is not a Tideline cluster. */
  constructor(
    private readonly cluster: Pick<ClusterAdmin, 'describe'> | null,
    private readonly recordBytesMax = RECORD_BYTES_MAX,
  ) {}

  /** @throws TidelineError `unsupported-version`, which names the nodes that hold the level back */
  assert(needed: number, what: string): void {
    if (this.cluster !== null) assertLevel(this.cluster.describe(), needed, what);
  }

  /**
   * Checks that all nodes know the command. Its flags are not checked: the client may have learned of their level before
   * this node, and levels never fall. @throws TidelineError as `assert`
   */
  assertKnows({ name, args }: Op): void {
    this.assert(levelOfCommand(name, args), name);
  }

  get current(): number {
    return this.cluster?.describe().level ?? THIS_PROGRAM.level;
  }

  has(level: number): boolean {
    return this.cluster === null || this.cluster.describe().level >= level;
  }

  /** Whether all nodes support every feature of this program. */
  get supportsAllFeatures(): boolean {
    return this.has(THIS_PROGRAM.level);
  }

  /** Returns the record with the flags of the cluster's level on its command. */
  withLevelFlags(record: RecordInput): RecordInput {
    return record.op === undefined
      ? record
      : { ...record, op: flaggedCommand(record.op, this.current, this.recordBytesMax) };
  }

  /** All nodes must know the command and the hidden keys of a record that is to be appended. @throws TidelineError as `assert` */
  assertKnowsRecord({ key = null, op, value }: RecordInput): void {
    if (isLargeCommand({ op, value })) this.assert(LEVEL_OF.largeValues, 'commands of more than 1 MiB');
    if (op) this.assertKnows(decodeOp(op));
    if (keysOfRecord({ key, op }).some((each) => isHiddenKey(each))) this.assert(LEVEL_OF.hiddenKeys, 'hidden keys');
  }
}
