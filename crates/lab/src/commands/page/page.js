// Draws the frames that `holdfast experiment page` serves. Texts of the cluster become text nodes only, never markup.
'use strict';

const PAUSE_MS = 300;
const ANSWER_MS = 6000;
const EVERYTHING = 'everything else';
const byId = (id) => document.getElementById(id);

// The number of the frame that the slider is at; null follows the present.
let chosen = null;
// Whether the right end of the slider is the present of a running cluster.
let hasPresent = false;
let requests = 0;
let canInject = false;
// The first pod of a cut between two, while the reader chooses the second.
let cutFrom = '';
let answerTimer;

function element(tag, classes, ...children) {
  const made = document.createElement(tag);
  made.className = classes;
  made.append(...children.filter(Boolean));
  return made;
}

// Whether two elements have the same tag and attributes. Details stay open once the reader has opened them.
function isSameShell(old, fresh) {
  const shell = old.cloneNode();
  shell.removeAttribute('open');
  return shell.isEqualNode(fresh.cloneNode());
}

// Leaves alone what has not changed: a button that is replaced between press and release loses its click.
function fill(parent, children) {
  children.forEach((child, index) => {
    const old = parent.childNodes[index];
    if (!old) {
      parent.append(child);
    } else if (old.nodeType === Node.ELEMENT_NODE && isSameShell(old, child)) {
      fill(old, [...child.childNodes]);
    } else if (!old.isEqualNode(child)) {
      old.replaceWith(child);
    }
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

// `data` says what a click does.
function action(label, title, data) {
  const made = element('button', '', label);
  made.title = title;
  Object.assign(made.dataset, data);
  return canInject && made;
}

const button = (label, command) => action(label, `holdfast fault ${command}`, { command });
const buttons = (...children) => element('div', 'buttons', ...children);
const shortName = ({ namespace, name }) => (namespace === 'default' ? name : `${namespace}/${name}`);
const targetOf = (pod) => `pod/${shortName(pod)}`;
const faultsOf = (frame, target) => frame.faults.filter((fault) => fault.targets.includes(target));
const hasFault = (frame, target, kind) => faultsOf(frame, target).some((fault) => fault.kind === kind);
const succeeds = (pod, copy) => [shortName(copy), ...(copy.successors ?? [])].includes(shortName(pod));
const byName = (one, other) => one.name.localeCompare(other.name, 'en', { numeric: true });

// Whether a fault cuts a server or a node off from a server. Other cuts affect only pods.
function cutsFromServers(frame, fault, name) {
  const isServer = (end) => frame.servers.includes(end);
  const { isCut, targets, others } = fault;
  if (!isCut) return false;
  // A cut between all servers and some nodes is drawn at the nodes, whichever side the command has named first.
  const partsNodes = others.length > 0 && !others.some(isServer) && targets.every(isServer);
  if (partsNodes) return others.includes(name);
  return targets.includes(name) && (isServer(name) || others.length === 0 || others.some(isServer));
}

// A server, or a node with the elements of its pods.
function card(frame, name, status, isWell, pods) {
  const faults = faultsOf(frame, name);
  const has = (kind) => hasFault(frame, name, kind);
  const isCut = frame.faults.some((fault) => cutsFromServers(frame, fault, name));
  const needsBoot = has('shutdown') || has('power_loss');
  const isDown = has('kill') || needsBoot;
  const made = element('section', 'column',
    element('div', isCut ? 'link cut' : 'link', isCut && '✂ cut'),
    element('div', isDown || has('pause') ? 'card down' : 'card',
      element('h3', '', name, element('span', isWell && !isDown ? 'good' : 'faint', status)),
      element('div', '', ...faults.map((fault) => element('p', 'bad', fault.text))),
      element('div', '', ...(pods ?? [])),
      buttons(
        canInject && pods?.length > 0 && element('span', 'faint', `${name}:`),
        faults.some((fault) => fault.isCut) ? button('heal', `heal ${name}`) : button('partition', `partition ${name}`),
        isDown ? button('start', `restart ${name}${needsBoot ? ' --new-boot' : ''}`) : button('kill', `kill ${name}`),
        !isDown && (has('pause') ? button('resume', `resume ${name}`) : button('pause', `pause ${name}`)),
        pods && button('restart', `restart ${name} --new-boot`),
        !isDown && frame.canLosePower.includes(name) && button('power loss', `power-loss ${name}`))));
  made.dataset.name = name;
  return made;
}

function exitButtons(pod) {
  const { namespace, name, uid, node } = pod;
  const danger = 'If one still runs, two copies may write to the same volume.';
  return buttons(
    button(`restart ${node}`, `restart ${node} --new-boot`),
    action('force-delete', `holdfast delete pod ${name} -n ${namespace} --force --grace-period=0`, {
      exit: JSON.stringify({ exit: 'forceDelete', namespace, name, uid }),
      question: `You assert that every process of ${targetOf(pod)} is dead. ${danger}`,
    }),
    action(`remove ${node}`, `holdfast delete node ${node}`, {
      exit: JSON.stringify({ exit: 'removeNode', name: node }),
      question: `You assert that node ${node} is permanently gone, and that all its pods are dead. ${danger}`,
    }));
}

function faultButtons(frame, pod) {
  const target = targetOf(pod);
  const isRunning = pod.isRunning && !hasFault(frame, pod.node, 'power_loss');
  const isCut = faultsOf(frame, target).some((fault) => fault.isCut);
  if (cutFrom === target) return buttons(action('cancel', 'cut nothing', { cutFrom: '' }));
  if (cutFrom) return buttons(button(`cut from ${cutFrom.slice('pod/'.length)}`, `partition ${cutFrom} --from ${target}`));
  return buttons(
    isCut ? button('heal', `heal ${target}`) : frame.hasPodNetworks && button('partition', `partition ${target}`),
    frame.hasPodNetworks && frame.pods.some((other) => other !== pod && other.node)
      && action('cut from…', 'then choose the other pod', { cutFrom: target }),
    hasFault(frame, target, 'pod_pause') ? button('resume', `resume ${target}`) : isRunning && button('pause', `pause ${target}`),
    isRunning && button('crash', `crash ${target}`));
}

// The other ends of the cuts that name a pod.
function cutEnds(frame, target) {
  const ends = frame.faults.filter((fault) => fault.isCut).flatMap(({ targets, others }) => {
    if (targets.includes(target)) return others.length > 0 ? others : [EVERYTHING];
    return others.includes(target) ? targets : [];
  });
  return [...new Set(ends)];
}

// The servers notice only later, or never, that a fault has stopped the processes of a pod.
function trueState(frame, pod) {
  if (pod.state !== 'ready' && pod.state !== 'unready') return pod;
  if (hasFault(frame, pod.node, 'power_loss')) return { state: 'idle', status: 'without power' };
  if (hasFault(frame, targetOf(pod), 'pod_pause')) return { state: 'idle', status: 'paused' };
  return pod;
}

function podBox(frame, pod) {
  const { node, reason, exits } = pod;
  const { state, status } = trueState(frame, pod);
  const target = targetOf(pod);
  const faults = faultsOf(frame, target).filter((fault) => !fault.isCut);
  const formerNodes = frame.formerCopies.filter((copy) => succeeds(pod, copy)).map((copy) => copy.node);
  const ends = cutEnds(frame, target);
  const made = element('div', `pod ${state}${formerNodes.length > 0 ? ' twice' : ''}`,
    element('h4', '', shortName(pod), element('span', '', state === 'unready' ? `${status}, not ready` : status)),
    element('div', '',
      formerNodes.length > 0 && element('p', 'bad', `May run twice: a former copy is on ${formerNodes.join(', ')}.`),
      ends.length > 0 && element('p', 'bad', `✂ cut from ${ends.join(', ')}`),
      ...faults.map((fault) => element('p', 'bad', fault.text)),
      reason && element('p', '', reason)),
    node && faultButtons(frame, pod),
    state === 'held' && canInject && element('div', 'exits', element('p', 'faint', 'End the hold:'), exitButtons(pod)),
    exits.length > 0 && element('details', '',
      element('summary', '', 'ways to end the hold'), ...exits.map((exit) => element('p', 'exit', exit))));
  made.dataset.name = target;
  made.id = target;
  return made;
}

function formerBox(frame, copy) {
  const { node, cause } = copy;
  const successor = frame.pods.find((pod) => succeeds(pod, copy) && pod.node);
  const fact = cause === 'nodeRemoved' ? 'Its node was removed, but it still runs' : 'It was declared dead, but for all the servers know, it may still run';
  return element('div', 'pod former',
    element('h4', '', shortName(copy), element('span', '', 'former copy')),
    element('p', 'bad', successor ? `${fact} beside its successor${successor.name === copy.name ? '' : ` ${shortName(successor)}`} on ${successor.node}.` : `${fact}.`),
    buttons(button(`restart ${node}`, `restart ${node} --new-boot`)));
}

function nodeCards(frame) {
  const boxesOn = (node) => [
    ...frame.formerCopies.filter((copy) => copy.node === node).sort(byName).map((copy) => formerBox(frame, copy)),
    ...frame.pods.filter((pod) => pod.node === node).sort(byName).map((pod) => podBox(frame, pod)),
  ];
  const statuses = new Map([...frame.formerCopies.map(({ node }) => [node, 'removed']), ...frame.nodes]);
  const cards = [...statuses].map(([name, status]) => ({ name, status })).sort(byName)
    .map(({ name, status }) => card(frame, name, status, status === 'Ready', boxesOn(name)));
  const unplaced = boxesOn('');
  if (unplaced.length > 0) {
    cards.push(element('section', 'column', element('div', 'link none'),
      element('div', 'card', element('h3', '', 'without a node'), ...unplaced)));
  }
  return cards;
}

// Both sides of a cut, and the broken line between them. An arrow points in each direction that is cut.
function cutDrawing({ targets, others, isIn, isOut }) {
  const side = (names) => element('span', 'side', ...names.map((name) => element('span', 'end', name)));
  const made = element('span', 'drawing', side(targets),
    element('span', `wire${isIn ? ' in' : ''}${isOut ? ' out' : ''}`, element('span', '', '✂')),
    side(others.length > 0 ? others : [EVERYTHING]));
  made.ariaHidden = 'true';
  return made;
}

function faultRow(fault) {
  const { id, text, by, isCut } = fault;
  return element('li', '', isCut && cutDrawing(fault), element('span', '', text),
    by && element('span', 'faint', `by ${by}`), button('end', `heal ${id}`));
}

function eventRow({ revision, time, type, object, message }) {
  const made = element('li', '', element('span', 'faint', String(revision)), element('time', '', time.slice(11, 19)), element('b', '', type), element('span', '', object),
    element('span', 'message', message));
  Object.assign(made, { tabIndex: 0, title: 'show what changed' });
  Object.assign(made.dataset, { revision, heading: `${revision}: ${message}` });
  return made;
}

async function showDifference({ revision, heading }) {
  byId('change').textContent = heading;
  byId('fields').textContent = 'waiting for the response…';
  byId('difference').showModal();
  const text = await fetch(`difference?${revision}`).then((response) => response.text(), (error) => `No response (${error.message})`);
  if (byId('change').textContent === heading) byId('fields').textContent = text || 'No field of an object has changed.';
}

function summary(frame) {
  const podsIn = (state) => frame.pods.filter((pod) => trueState(frame, pod).state === state).length;
  return [
    `Nodes ready: ${frame.nodes.filter(([, status]) => status.startsWith('Ready')).length} of ${frame.nodes.length}.`,
    `Pods ready: ${podsIn('ready')} of ${frame.pods.length}.`,
    `Held: ${podsIn('held')}.`,
    `Faults: ${frame.faults.length}.`,
  ].join(' ');
}

// Links to the boxes of the held pods.
function heldLinks(frame) {
  const link = (pod) => Object.assign(element('a', '', shortName(pod)), { href: `#${targetOf(pod)}` });
  const held = frame.pods.filter((pod) => pod.isHeld).sort(byName);
  return held.length > 0 ? [element('span', '', 'Held pods:'), ...held.map(link)] : [];
}

function draw(frame) {
  // The processes of a former copy have ended if its node is without power.
  frame.formerCopies = frame.formerCopies.filter((copy) => !hasFault(frame, copy.node, 'power_loss'));
  fill(byId('held'), heldLinks(frame));
  if (!canInject || !frame.pods.some((pod) => pod.node && targetOf(pod) === cutFrom)) cutFrom = '';
  const [leader, term] = frame.leader ?? [];
  byId('summary').textContent = summary(frame);
  fill(byId('servers'), frame.servers.map((name) =>
    card(frame, name, name === leader ? `leader, term ${term}` : '', name === leader)));
  fill(byId('nodes'), nodeCards(frame));
  fill(byId('faults'), frame.faults.length > 0 ? frame.faults.map(faultRow) : [element('li', 'faint', 'none')]);
  fill(byId('events'), frame.events.reverse().map(eventRow));
  const twice = [...new Set(frame.formerCopies.map(shortName))];
  const notes = frame.absence ? [frame.absence] : [
    frame.problem,
    !leader && 'There is no leader.',
    twice.length > 0 && `${twice.length === 1 ? twice[0] : `${twice.length} pods`} may run twice, for all the servers know.`,
    frame.pods.length < frame.podCount && `${frame.pods.length} of ${frame.podCount} pods are shown.`,
  ];
  fill(byId('problem'), [document.createTextNode(notes.filter(Boolean).join(' '))]);
}

async function refresh() {
  const request = ++requests;
  try {
    const { isLive, takesFaults, first, last, number, marks, frame } = await (await fetch(`frame?${chosen ?? ''}`)).json();
    if (request !== requests || !frame) return;
    const isPresent = isLive && chosen === null;
    canInject = takesFaults && isPresent && !frame.absence;
    Object.assign(byId('slider'), { min: first, max: last, value: number });
    fill(byId('marks'), marks.map((value) => Object.assign(element('option', ''), { value })));
    hasPresent = isLive;
    const revision = frame.events.at(-1)?.revision;
    byId('revision').textContent = revision ? `revision ${revision}` : '';
    byId('time').textContent = isPresent ? (frame.absence ? 'not running' : 'live') : frame.time;
    byId('now').hidden = !isLive;
    byId('now').disabled = isPresent;
    byId('form').hidden = !canInject;
    byId('cluster').hidden = Boolean(frame.absence);
    draw(frame);
  } catch (error) {
    byId('cluster').hidden = true;
    byId('time').textContent = '';
    byId('problem').textContent = `The page is out of date; is "holdfast experiment page" still running? (${error.message})`;
  }
}

function showAnswer(classes, text) {
  clearTimeout(answerTimer);
  byId('answer').className = classes;
  byId('answer').textContent = text;
}

async function post(path, body) {
  showAnswer('faint', 'waiting for the response…');
  try {
    const response = await fetch(path, { method: 'POST', body });
    const text = await response.text();
    const isHelp = response.ok && text.includes('\n');
    showAnswer(isHelp ? 'help' : response.ok ? '' : 'bad', text);
    // An error or a help text stays until the reader clicks on it.
    if (response.ok && !isHelp) answerTimer = setTimeout(showAnswer, ANSWER_MS, '', '');
  } catch (error) {
    showAnswer('bad', `No response; is "holdfast experiment page" still running? (${error.message})`);
  }
}

const inject = (command) => post('fault', `fault ${command}`);

function press({ command, exit, question, cutFrom: first }) {
  cutFrom = first ?? '';
  if (command) inject(command);
  if (exit && confirm(question)) post('exit', exit);
  refresh();
}

function choose(number) {
  chosen = number;
  refresh();
}

document.addEventListener('click', ({ target }) => target.matches('button') && press(target.dataset));
byId('events').addEventListener('click', ({ target }) => {
  const row = target.closest('li');
  if (row && getSelection().isCollapsed) showDifference(row.dataset);
});
byId('events').addEventListener('keydown', (event) => {
  if (event.key !== 'Enter') return;
  // The key would also press the button of the dialog.
  event.preventDefault();
  showDifference(event.target.dataset);
});
byId('answer').addEventListener('click', () => getSelection().isCollapsed && showAnswer('', ''));
byId('slider').addEventListener('input', ({ target }) => choose(hasPresent && target.value === target.max ? null : target.valueAsNumber));
byId('now').addEventListener('click', () => choose(null));
byId('form').addEventListener('submit', (event) => {
  event.preventDefault();
  inject(byId('command').value);
});
(async () => {
  for (;;) {
    await refresh();
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
})();
