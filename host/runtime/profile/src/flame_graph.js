// Zooms and searches in a flame graph. Positions are in per cent of the whole graph.
const bars = [...document.querySelectorAll("svg svg")].map((element) => {
  const left = parseFloat(element.getAttribute("x"));
  const right = left + parseFloat(element.getAttribute("width"));
  return { element, left, right, name: element.querySelector("text").textContent };
});

function zoom(target) {
  const position = (x) => Math.min(100, Math.max(0, (100 * (x - target.left)) / (target.right - target.left)));
  for (const { element, left, right } of bars) {
    element.setAttribute("x", `${position(left)}%`);
    element.setAttribute("width", `${position(right) - position(left)}%`);
  }
}

function search(text) {
  let sum = 0;
  let countedUntil = 0;
  for (const { element, left, right, name } of bars) {
    const matches = name.includes(text);
    element.setAttribute("opacity", matches ? 1 : 0.25);
    // A caller comes before the functions that it calls, which must not count again.
    if (matches && right > countedUntil) {
      sum += right - Math.max(left, countedUntil);
      countedUntil = right;
    }
  }
  document.getElementById("found").textContent = text && `"${text}": ${sum.toFixed(1)} %`;
}

for (const bar of bars) bar.element.addEventListener("click", () => zoom(bar));
addEventListener("keydown", (event) => {
  if (event.key !== "/") return;
  event.preventDefault();
  search(prompt("Functions whose name contains:") ?? "");
});
