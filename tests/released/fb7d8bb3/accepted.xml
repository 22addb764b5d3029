<?xml version="1.0" encoding="UTF-8"?>
<testsuites tests="2" failures="0" errors="0">
  <testsuite name="store" tests="2" failures="0" errors="0" time="46.134">
    <properties>
      <property name="conclusion" value="passed"/>
      <property name="notTried" value=""/>
      <property name="report" value="holdfast-runs/store-check-1/report.html"/>
    </properties>
    <testcase classname="store" name="crash-primary">
      <system-out>accepted: lost writes. store lost 29 of 47 acknowledged writes after a crash of its only pod&#10;Writes lost: 29 of 47&#10;No write for: 0.5s&#10;All ready after: 0.0s&#10;writes: 29 of 47 acknowledged writes are lost, from -5.704s to +3.063s. The first lost value is 1, written by store-0&#10;holdfast experiment run holdfast-runs/store-check-1/crash-primary.yaml</system-out>
    </testcase>
    <testcase classname="store" name="pause-primary">
      <system-out>passed&#10;Writes lost: 0&#10;No write for: 2.1s&#10;All ready after: 0.0s&#10;holdfast experiment run holdfast-runs/store-check-1/pause-primary.yaml</system-out>
    </testcase>
  </testsuite>
</testsuites>
