import { testHalfOfScenarios } from './half.js';

testHalfOfScenarios(0);
