import { expect, test } from 'vitest';
import { passiveType } from '../../src/attachments/passive-type.js';

test.each([
  '',
  'text/html',
  'TEXT/HTML',
  'text/html; type=image/png',
  'text/javascript',
  'text/css',
  'text/xsl',
  'image/svg+xml',
  'video/x+xml',
  'application/x-unknown-content-type',
  'unknown/unknown',
  '*/*',
  'multipart/x-mixed-replace; boundary=a',
  'image/png,text/html',
  'video/mp4, text/html',
  'text/plain\ntext/html',
])('the type %j becomes plain bytes', (type) => expect(passiveType(type)).toBe('application/octet-stream'));

test.each([
  ['image/jpeg', 'image/jpeg'],
  ['image/bmp', 'image/bmp'],
  ['application/pdf', 'application/pdf'],
  ['audio/webm;codecs=opus', 'audio/webm'],
  ['image/png;x,text/html', 'image/png'],
  ['text/csv;header=present;charset="latin1"', 'text/csv; charset=latin1'],
  ['text/plain; charset=utf-8,text/html', 'text/plain'],
])('the type %j is passive as %j', (type, passive) => expect(passiveType(type)).toBe(passive));
