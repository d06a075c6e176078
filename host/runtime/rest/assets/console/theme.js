// Applies the chosen theme before the first paint. Modules run too late for that.
try {
  document.documentElement.dataset.theme = localStorage.getItem("pingward.theme") ?? "system";
} catch {
  // The browser blocks storage, so the system's theme applies.
}
