name: Holdfast check
description: Run `holdfast check` on a chart or on manifests, and write its table into the job's summary.
inputs:
  chart:
    description: A chart, as `helm install` takes it, or a file or a directory with manifests.
    required: true
  arguments:
    description: More arguments of `holdfast check`, one on each line, such as `--values=ci.yaml`. No shell reads them.
    default: ""
  compare:
    description: The directory of an earlier check, such as that of the base branch. The table then shows what is mended, broken or slower.
    default: ""
  program:
    description: The path of an installed `holdfast`. By default, the release with the action's version is downloaded.
    default: ""
outputs:
  exit-code:
    description: The exit code of `holdfast check`. The step fails unless it is 0.
    value: ${{ steps.check.outputs.exit-code }}
  table:
    description: The path of the table, as Markdown.
    value: ${{ steps.check.outputs.table }}
runs:
  using: composite
  steps:
    - id: check
      shell: bash
      run: exec "$GITHUB_ACTION_PATH/run"
      env:
        INPUT_CHART: ${{ inputs.chart }}
        INPUT_ARGUMENTS: ${{ inputs.arguments }}
        INPUT_COMPARE: ${{ inputs.compare }}
        INPUT_PROGRAM: ${{ inputs.program }}
