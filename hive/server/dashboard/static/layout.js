// A force-directed layout that is turned and stretched to fill the canvas.

const AREA_PER_NODE = 160 ** 2;

export function forceLayout(cy) {
  const nodes = cy.nodes();
  if (nodes.empty()) return;
  // Starting from a tree leaves fewer crossings than starting at random.
  cy.layout({ name: "breadthfirst", circle: true }).run();
  const numIter = nodes.length > 100 ? 150 : 1000;
  const coolingFactor = 0.01 ** (1 / numIter);
  const forces = { idealEdgeLength: 70, nodeRepulsion: 40000, initialTemp: 100 };
  cy.layout({ name: "cose", animate: false, numIter, coolingFactor, ...forces }).run();

  const [xs, ys] = alongMainAxis(nodes.map((node) => node.position()));
  const [width, height] = [xs, ys].map((all) => Math.max(...all) - Math.min(...all) || 1);
  const unit = Math.sqrt((AREA_PER_NODE * nodes.length) / (cy.width() * cy.height()));
  const scaleX = (unit * cy.width()) / width;
  const scaleY = Math.min((unit * cy.height()) / height, 1.5 * scaleX);
  nodes.positions((_, at) => ({ x: xs[at] * scaleX, y: ys[at] * scaleY }));
}

/** The points' coordinates, rotated so that their principal axis is horizontal. */
function alongMainAxis(points) {
  const mean = (value) => points.reduce((sum, point) => sum + value(point), 0) / points.length;
  const cov = (a, b) => mean((p) => p[a] * p[b]) - mean((p) => p[a]) * mean((p) => p[b]);
  const angle = Math.atan2(2 * cov("x", "y"), cov("x", "x") - cov("y", "y")) / 2;
  const [cos, sin] = [Math.cos(angle), Math.sin(angle)];
  return [points.map(({ x, y }) => x * cos + y * sin), points.map(({ x, y }) => y * cos - x * sin)];
}
