<?xml version="1.0" encoding="UTF-8"?>
<testsuites tests="1" failures="1" errors="0">
  <testsuite name="store" tests="1" failures="1" errors="0" time="26.826">
    <properties>
      <property name="conclusion" value="wrong"/>
      <property name="notTried" value="crash-all"/>
      <property name="report" value="holdfast-runs/store-check-2/report.html"/>
    </properties>
    <testcase classname="store" name="delete-pod">
      <failure type="wrong" message="FAILED: lost writes. store lost 29 of 46 acknowledged writes after the deletion of its only pod">FAILED: lost writes. store lost 29 of 46 acknowledged writes after the deletion of its only pod&#10;Writes lost: 29 of 46&#10;No write for: 0.5s&#10;All ready after: 0.1s&#10;writes: 29 of 46 acknowledged writes are lost, from -5.653s to +3.089s. The first lost value is 1, written by store-0&#10;holdfast experiment run holdfast-runs/store-check-2/delete-pod.yaml</failure>
    </testcase>
  </testsuite>
</testsuites>
