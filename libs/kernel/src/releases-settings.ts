import { topicSettingsOf, type TopicSettings } from './topic-settings.js';

/**
 * The settings of RELEASES_TOPIC. Its retention has no limit, because the serving release may be of any age. It names no region, so it
 * votes in the cluster's home, moves with that home, and has a replica in every other region.
 */
export const RELEASES_SETTINGS = topicSettingsOf({ partitions: 2, view: { kind: 'none' } }) as TopicSettings;
