import { Apply, View, expiring, type Next, type ViewEvent } from '#views';
import type { Package } from './package-index.js';

export const TOPIC = 'packages';
export const VIEW = 'debian';

/** The name of a maintainer without the address. */
export const maintainerName = ({ maintainer }: Package): string => maintainer.replace(/\s*<.*$/, '');

/** The available packages, indexed by section and maintainer. A package with a time to live moves to the archive when it expires. */
@View<Package>({
  topic: TOPIC,
  name: VIEW,
  version: 1,
  archive: true,
  indexes: { section: ({ section }) => section, maintainer: maintainerName },
})
export class DebianPackages {
  @Apply('package')
  available(_known: Package | null, { value, ttlMs }: ViewEvent<Package>): Next<Package> {
    return ttlMs === null ? value : expiring(value, ttlMs);
  }

  @Apply('withdrawn')
  withdrawn(): null {
    return null;
  }
}
