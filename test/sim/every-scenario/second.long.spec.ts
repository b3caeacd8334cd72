import { testHalfOfScenarios } from './half.js';

testHalfOfScenarios(1);
