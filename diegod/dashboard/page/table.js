// Tables whose rows are updated in place.
import { command, fillSpans, keep, make, say, set } from "./elements.js";

const ROWS_MAX = 200; // at first: nobody reads more at a time, and browsers lay out tables as a whole

// A column has a title, and one of these:
//   text(row), with an optional link(row), about(row) and look(row);
//   spans(row), for several texts or links in one cell (see `fillSpans`);
//   draw(cell, row), for anything else.
// Options: `number` aligns it right, `optional` hides it while it is empty, `minor` hides it on
// laptop screens, and `ages` updates a `text` whose row has not changed. If some columns have a
// `phone` place (first, state, second or aside), a phone shows only those, in two lines. If one has
// the place `line`, it gets its own lines, and the others share one, except those with `none`.
// A column without a title has buttons or links. A row with `is_nested` belongs to the one above it.
// `nothing` is the text of the empty table, or [text, command]. Without it, an empty table is hidden.
export function liveTable(caption, columns, nothing, rowsMax = ROWS_MAX) {
  const head = make("tr", {}, ...columns.map((column) => make("th", { scope: "col", class: classOf(column) }, column.title || make("span", { class: "unseen" }, "Actions"))));
  const body = make("tbody");
  const layout = columns.some((each) => each.phone === "line") ? "flowing" : columns.some((each) => each.phone) && "compact";
  const table = make("table", { hidden: "", class: layout }, make("caption", {}, caption), make("thead", {}, head), body);
  const [text, example] = [nothing].flat();
  const empty = make("p", { class: "nothing", hidden: "" }, text ?? "", ...(example ? [command(example)] : []));
  const unmatched = make("p", { class: "nothing", hidden: "" }, "Nothing matches the filter.");
  const more = make("button", { type: "button", hidden: "" });
  const element = make("div", { class: "table", role: "region", "aria-label": caption, tabindex: "0" }, table, empty, unmatched, more);
  let most = rowsMax;
  let last = [];
  more.addEventListener("click", () => {
    most = Infinity;
    update(...last);
    element.focus({ preventScroll: true }); // the button is hidden now
  });
  function update(rows, keyOf, isFiltered = false, reportsNoMatch = isFiltered) {
    last = [rows, keyOf, isFiltered, reportsNoMatch];
    more.hidden = rows.length <= most;
    say(more, `Show all ${rows.length}`);
    keep(body, rows.slice(0, most), keyOf, () => newRow(columns), (line, row) => fill(line, columns, row));
    columns.forEach((column, place) => column.optional && hideIfEmpty(head, body, place));
    table.hidden = rows.length === 0;
    empty.hidden = rows.length > 0 || isFiltered;
    unmatched.hidden = rows.length > 0 || !reportsNoMatch;
    element.hidden = rows.length === 0 && (isFiltered ? !reportsNoMatch : !nothing);
  }
  return { element, update };
}

const classOf = (column) => [...["number", "minor"].filter((name) => column[name]), column.phone && `phone-${column.phone}`].filter(Boolean).join(" ") || null;

function hideIfEmpty(head, body, place) {
  const cells = [...body.children].map((line) => line.children[place]);
  const isEmpty = cells.every((cell) => !cell.textContent);
  for (const cell of [head.children[place], ...cells]) set(cell, "hidden", isEmpty && "");
}

function newRow(columns) {
  const cells = columns.map((column, place) => {
    const cell = place === 0 ? make("th", { scope: "row" }) : make("td", { "data-title": column.title });
    set(cell, "class", classOf(column));
    cell.append(make("div", { class: "spans" }));
    return cell;
  });
  return make("tr", {}, ...cells);
}

function fill(line, columns, row) {
  const isSame = line.row === row;
  line.row = row;
  set(line, "class", row.is_nested && "nested");
  columns.forEach((column, place) => {
    const inner = line.children[place].firstChild;
    if (column.draw) column.draw(inner, row);
    else if (column.spans) fillSpans(inner, column.spans(row));
    else if (!isSame || column.ages) fillSpans(inner, [spanOf(column, row)]);
  });
}

function spanOf(column, row) {
  const text = column.text(row);
  return text && { text, link: column.link?.(row), about: column.about?.(row), look: column.look?.(row) };
}

// Titles and texts as the server has them.
export function plainTable(told) {
  const columns = told.columns.map((title, place) => ({ title, text: (row) => row[place] }));
  const table = liveTable(told.title, columns, told.nothing);
  table.update([...told.rows.entries()].map(([number, row]) => Object.assign([...row], { number })), (row) => row.number);
  return table.element;
}
