import { expect, test } from 'vitest';
import { readConfig } from '../../../src/gateways/metadr/config.js';

const FILE = `# replica 1 of 3

ClientPort = 4006
ReplicationPort = 5010 
EndPoints = 10.0.0.1:5008, localhost:5010 ,host:5012
Recovering = true
`;

test('a configuration file of metaDR is read', () => {
  expect(readConfig(FILE)).toEqual({
    clientPort: 4006,
    endPoints: [
      { host: '10.0.0.1', port: 5008 },
      { host: 'localhost', port: 5010 },
      { host: 'host', port: 5012 },
    ],
    self: 1,
    isRecovering: true,
  });
  expect(readConfig(FILE.replace('= true', '= yes')).isRecovering).toBe(false);
  expect(readConfig(FILE.replace('Recovering = true\n', '')).isRecovering).toBe(false);
  expect(readConfig(FILE.replaceAll('\n', '\n  '))).toEqual(readConfig(FILE));
});

test.each([
  ['Recovering = true', 'Recovering', "Line, 'Recovering' in config file is not in key = val format"],
  ['= true', '= true = false', "Line, 'Recovering = true = false' in config file is not in key = val format"],
  ['Recovering', 'recovering', "Line, 'recovering = true' in config file is not valid"],
  ['4006', '4006 # clients', "Line, 'ClientPort = 4006 # clients' in config file is not valid"],
  ['4006', '0', "Line, 'ClientPort = 0' in config file is not valid"],
  [',host:5012', ',host', 'does not have a endpoint in a valid ip:port format'],
  [',host:5012', ',host:70000', 'does not have a endpoint in a valid ip:port format'],
  ['ClientPort = 4006', '', 'The config file has no ClientPort'],
  ['ReplicationPort = 5010 ', '', 'The config file has no ReplicationPort'],
  ['localhost:5010', 'localhost:5011', 'EndPoints must have localhost:5010, by which this replica finds itself'],
])('a file with a mistake is refused: %s becomes %s', (right, wrong, why) => {
  expect(() => readConfig(FILE.replace(right, wrong))).toThrow(why);
});
