clusters:
  lab: {}
