import type { GroupsTopic } from './groups-topic.js';
import type { ReadPath } from './reads/read-path.js';
import type { TopicDirectory } from './topic-directory.js';
import type { WritePath } from './writes/write-path.js';

/** Services for the internal topics, which no user can reach. They are called with the system user ITSELF. */
export interface SystemServices {
  readonly topics: TopicDirectory;
  readonly writes: WritePath;
  readonly reads: ReadPath;
  readonly groups: GroupsTopic;
}
