/* The program that loads a release before a node does. */
import { printVerdict } from './trial-verdict.js';

void printVerdict(process.argv[2]);
