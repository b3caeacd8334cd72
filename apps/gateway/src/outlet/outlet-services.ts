import type { Rng } from '#kernel';
import type { DeclaredTopics } from '#views';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { GatewayTime } from '../service/gateway-options.js';
import type { CompactedReads } from '../service/records/compacted-reads.js';
import type { RecordReader } from '../service/records/record-reader.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import type { OutletStates } from './outlet-states.js';

/** The services of the gateway with which an outlet reads a topic and stores how far it has published it. */
export interface OutletServices {
  readonly topics: TopicDirectory;
  readonly declared: DeclaredTopics;
  readonly level: ClusterLevel;
  readonly records: RecordReader;
  readonly compacted: CompactedReads;
  readonly outletStates: OutletStates;
  readonly time: GatewayTime;
  readonly rng: Rng;
}
