import { startStandalone } from '#apps/standalone';
import { DebianPackages } from './debian-view.js';

// A user's own main file looks like this: it starts a node with a projection.
await startStandalone(process.argv.slice(2), { views: [DebianPackages] });
