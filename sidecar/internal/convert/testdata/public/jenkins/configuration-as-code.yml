---
unclassified:
  lockableResourcesManager:
    declaredResources:
      - description: "Description_A"
        labels: "Label_A"
        name: "Resource_A"
      - description: "Description_B"
        labels: "Label_B"
        name: "Resource_B"
