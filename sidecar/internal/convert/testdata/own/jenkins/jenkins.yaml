unclassified:
  lockableResourcesManager:
    declaredResources:
      - {name: board-1, labels: board arm}
      - {name: board-2, labels: board}
      - {name: board-3, labels: board, reservedBy: oncall-1}
