import { KAFKA_INTAKE, LEVEL_OF } from '#kernel';
import type { TopicWriters } from '#views';
import { packedSettings, type TimeSettings } from '#wire';
import type { WriterIdentity } from '../partition/sending/bookmarked-writer.js';
import type { PartitionHost, StreamPartition } from '../partition/hosted-partition.js';

/** The settings are compared after each batch, and worked out anew only this often. */
const KNOWN_MS = 1_000;

interface Known {
  readonly writers: TopicWriters;
  readonly untilMs: number;
  readonly settings: TimeSettings;
  readonly behindMs: number;
}

/** Tells what this host's declarations say about the time of one partition of a stream, and whether its log must learn that. */
export class DeclaredTime {
  private known: Known | null = null;
  /** The packed settings that this host has appended last. */
  private agreed = 0;

  constructor(
    private readonly hosted: StreamPartition,
    private readonly identity: Pick<WriterIdentity, 'hostsBefore'>,
    private readonly host: Pick<PartitionHost, 'log' | 'clock'>,
    private readonly streams: { readonly writers: TopicWriters },
  ) {}

  /** It is undefined until all nodes understand settings. */
  get settings(): TimeSettings | undefined {
    return this.hosted.level >= LEVEL_OF.healthyTime ? this.current.settings : undefined;
  }

  /** How far the `delayMs` of the topics before the stream keeps it behind the clock. */
  get behindMs(): number {
    return this.current.behindMs;
  }

  /**
   * Whether this host should append its settings. Hosts have different ones during a release. So that they do not take turns for ever, only
   * the first host repeats settings that another one has replaced.
   */
  get isUnnoted(): boolean {
    const own = packedSettings(this.current.settings);
    if (own === packedSettings(this.hosted.stream.clock?.rule?.settings) || this.settings === undefined) return false;
    return own !== this.agreed || this.identity.hostsBefore() === 0;
  }

  noted(settings: TimeSettings): void {
    this.agreed = packedSettings(settings);
  }

  /** Called when the declarations have changed. */
  forget(): void {
    this.known = null;
  }

  private get current(): Known {
    const [{ writers }, nowMs] = [this.streams, this.host.clock.monotonicMs()];
    if (this.known?.writers === writers && nowMs < this.known.untilMs) return this.known;
    const { stream, target } = this.hosted;
    const { intake } = this.host.log.topics.find(({ id }) => id === target.id) ?? {};
    const settings = {
      ...writers.graph.settingsOf(stream.definition),
      ...(intake === KAFKA_INTAKE ? { delayMs: 0 } : { followsCommits: intake !== undefined }),
      ...(this.hosted.level >= LEVEL_OF.eventTimes && { knowsFastClocks: true as const }),
    };
    return (this.known = {
      writers,
      untilMs: nowMs + KNOWN_MS,
      settings,
      behindMs: writers.graph.delayMsUpTo(target.topic),
    });
  }
}
